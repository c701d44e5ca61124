# A job that runs a workspace from S3 or from git, for schedules and CI with kubectl; from your own machine use `vsr submit`.
# The workspace needs a default DVC remote in its .dvc/config.
apiVersion: ray.io/v1
kind: RayJob
metadata:
  name: vsr-repro
spec:
  clusterSelector: {ray.io/cluster: vsr}
  submissionMode: HTTPMode # no extra pod for submitting
  entrypoint: vsr repro --pull --push
  # From git, give the ZIP file of a commit: https://github.com/OWNER/STUDY/archive/COMMIT.zip
  runtimeEnvYAML: |
    working_dir: s3://BUCKET/study-COMMIT.zip
  backoffLimit: 0 # a job that has ended stays so: to resume, `kubectl delete rayjob vsr-repro` and apply this file again
