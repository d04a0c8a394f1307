"""A job that is configured only by its environment. The argument is a file with its next identity token."""
import io
import os
import sys
import time

import boto3
import urllib3
from botocore.config import Config
from botocore.exceptions import ClientError

s3, http = boto3.client("s3"), urllib3.PoolManager()
s3.head_object(Bucket="models", Key="llm/a")
sts = boto3.client("sts", region_name="us-east-1")  # only to observe the session, which both clients share
where = {"Bucket": "models", "Key": "llm/new"}

assert "job-1" in sts.get_caller_identity()["UserId"]
os.replace(sys.argv[1], os.environ["AWS_WEB_IDENTITY_TOKEN_FILE"])  # as the kubelet does
deadline = time.monotonic() + 180
while "job-2" not in sts.get_caller_identity()["UserId"]:
    assert time.monotonic() < deadline, "boto3 did not refresh"
    s3.put_object(Body=b"content", **where)
    time.sleep(0.2)

content = os.urandom(9 << 20)  # two parts
s3.upload_fileobj(io.BytesIO(content), **where)
assert s3.get_object(**where)["Body"].read() == content
try:
    s3.put_object(Bucket="models", Key="other")
    sys.exit("wrote outside of the grant")
except ClientError as e:
    assert e.response["Error"]["Code"] == "AccessDenied", e

for version in "s3", "s3v4":
    client = boto3.client("s3", config=Config(signature_version=version))
    client.head_object(**where)
    form = client.generate_presigned_post(**where)
    response = http.request("POST", form["url"], fields={**form["fields"], "file": ("name", version)})
    assert response.status == 204, response.data
    response = http.request("GET", client.generate_presigned_url("get_object", where))
    assert response.data == version.encode(), response.data
