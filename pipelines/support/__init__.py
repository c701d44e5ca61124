"""What all other packages use: errors, exits, atomic outputs, files, downloads, threads and progress."""
