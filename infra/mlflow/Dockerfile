# An MLflow server in the versions of constraints.txt.
FROM python:3.14-slim

COPY constraints.txt /tmp/constraints.txt
RUN pip install --no-cache-dir --constraint /tmp/constraints.txt mlflow boto3 psycopg2-binary

USER nobody
WORKDIR /tmp
