# An MLflow server in the versions of constraints.txt.
FROM python:3.14-slim

COPY constraints.txt /tmp/constraints.txt
# Without `auth`, the server repeats a failing import in each request, which breaks concurrent ones.
RUN pip install --no-cache-dir --constraint /tmp/constraints.txt "mlflow[auth]" boto3 psycopg2-binary

USER nobody
WORKDIR /tmp
