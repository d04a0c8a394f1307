"""Stores the files of $TREE at $URL with boto3, and reads them back into ./back."""

import os
import urllib.request
from pathlib import Path

import boto3

tree, bucket = Path(os.environ["TREE"]), os.environ["BUCKET"]
s3 = boto3.client("s3", endpoint_url=os.environ["URL"])
s3.create_bucket(Bucket=bucket)
for file in tree.rglob("*"):
    if file.is_file():
        s3.upload_file(str(file), bucket, str(file.relative_to(tree)))
for page in s3.get_paginator("list_objects_v2").paginate(Bucket=bucket, PaginationConfig={"PageSize": 3}):
    for key in (entry["Key"] for entry in page["Contents"]):
        file = Path("back", key)
        file.parent.mkdir(parents=True, exist_ok=True)
        s3.download_file(bucket, key, str(file))
        # By default boto3 presigns with Signature Version 2.
        url = s3.generate_presigned_url("get_object", {"Bucket": bucket, "Key": key})
        assert urllib.request.urlopen(url).read() == file.read_bytes(), key
