"""Turns results into tables, comparisons and rankings."""
