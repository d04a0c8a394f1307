"""Carries from MinIO to Tiercel what rclone does not, and verifies the copy. See docs/operations/from-minio.md.

It only reads MinIO. BUCKET.carry in the current directory records what is verified, so a later run reads only changes.
"""

import argparse
import base64
import collections
import concurrent.futures
import datetime
import hashlib
import itertools
import json
import os
import re
import sqlite3
import subprocess
import sys
import threading
import urllib.parse
import uuid
from xml.etree import ElementTree

import boto3
from boto3.s3.transfer import TransferConfig
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError
from botocore.httpsession import URLLib3Session

HEADERS = "ContentType ContentEncoding ContentDisposition ContentLanguage CacheControl Expires".split()
RCLONE_METADATA = {"mtime", "btime", "md5chksum"}  # rclone adds, rewrites or drops these
SETTINGS = ["encryption", "policy", "tagging", "cors", "lifecycle"]
# The response headers that MinIO lets a page read. A browser ignores "*" in a request with credentials.
EXPOSED = """Date ETag Server Connection Accept-Ranges Content-Range Content-Encoding Content-Length Content-Type
    Content-Disposition Last-Modified Content-Language Cache-Control Retry-After X-Amz-Bucket-Region Expires
    *""".split()
MIB = 1 << 20

# A version or a delete marker in a listing. `content` changes with every write, and `attributes` also with its tags and
# locks. That is None if the listing does not show them.
Entry = collections.namedtuple("Entry", "version marker etag size content attributes")


class Failure(Exception):
    """A difference or an obstacle that needs the operator."""


class Store:
    def __init__(self, url, access_key, secret_key, jobs):
        session = boto3.Session(access_key, secret_key, region_name=os.environ.get("AWS_DEFAULT_REGION", "us-east-1"))
        ca = os.environ.get("SSL_CERT_FILE")
        config = Config(max_pool_connections=jobs, retries={"mode": "standard", "max_attempts": 8})
        self.url, self.s3 = url.rstrip("/"), session.client("s3", endpoint_url=url, verify=ca, config=config)
        self.signer = S3SigV4Auth(session.get_credentials(), "s3", session.region_name)
        self.http = URLLib3Session(verify=ca or True)
        # boto3 drops MinIO's own elements, and separates the delete markers from the versions between them.
        self.s3.meta.events.register("after-call.s3.ListObjectVersions",
                                     lambda http_response, parsed, **_: parsed.update(XML=http_response.content))

    def list_with_metadata(self):
        """Lets MinIO list metadata, tags and locks, so that an unchanged object costs no request."""
        self.s3.meta.events.register("before-call.s3.ListObjectVersions",
                                     lambda params, **_: params.update(url=params["url"] + "&metadata=true"))

    def send(self, method, target, body=b""):
        md5 = base64.b64encode(hashlib.md5(body).digest()).decode()
        request = AWSRequest(method, f"{self.url}/{target}", {"Content-MD5": md5}, body)
        self.signer.add_auth(request)
        return self.http.send(request.prepare())

    def allows_origin(self, bucket, origin):
        headers = {"Origin": origin, "Access-Control-Request-Method": "GET"}
        response = self.http.send(AWSRequest("OPTIONS", f"{self.url}/{bucket}/carry", headers).prepare())
        return "Access-Control-Allow-Origin" in response.headers

    def setting(self, method, bucket, name, body=b""):
        """Sends a document as it is, so Tiercel can reject a part that boto3 would drop. Returns b"" for 404."""
        response = self.send(method, f"{bucket}?{name}=", body)
        if method == "GET" and response.status_code == 404:
            return b""
        if response.status_code >= 300:
            advice = f"\nChange it in MinIO, or add --skip {name} and set it yourself." if name in SETTINGS else ""
            raise Failure(f"{method} of the {name} setting at {self.url}: {response.text}{advice}")
        return response.content

    def entries(self, bucket, **query):
        """Yields the key, whether it is the newest, and the Entry of each version. Newer ones come first."""
        for page in self.s3.get_paginator("list_object_versions").paginate(Bucket=bucket, **query):
            for element in ElementTree.fromstring(page["XML"]):
                kind = element.tag.rpartition("}")[2]
                if kind not in ("Version", "DeleteMarker"):
                    continue
                text = {child.tag.rpartition("}")[2]: child.text or "" for child in element}
                content = " ".join(text.get(name, "") for name in ("VersionId", "LastModified", "ETag", "Size"))
                facts = sorted(f"{e.tag}={e.text}" for e in element.iter() if not e.tag.endswith("IsLatest"))
                attributes = hashlib.sha256(repr(facts).encode()).hexdigest()[:32] if "UserMetadata" in text else None
                key = urllib.parse.unquote_plus(text["Key"]) if page.get("EncodingType") == "url" else text["Key"]
                yield key, text["IsLatest"] == "true", Entry(
                    text["VersionId"], kind == "DeleteMarker", text.get("ETag"), int(text.get("Size") or 0), content,
                    attributes)

    def locks(self, name):
        """Returns the running retention or None, and whether there is a legal hold. HEAD hides them from some keys."""
        def get(call, field):
            try:
                return call(**name)[field]
            except ClientError as error:
                if error.response["Error"]["Code"] != "NoSuchObjectLockConfiguration":
                    raise
                return {}

        retention = get(self.s3.get_object_retention, "Retention")
        running = retention.get("Mode") and retention["RetainUntilDate"] > datetime.datetime.now(datetime.timezone.utc)
        return retention if running else None, get(self.s3.get_object_legal_hold, "LegalHold").get("Status") == "ON"

    def tags(self, name):
        return sorted(self.s3.get_object_tagging(**name)["TagSet"], key=lambda tag: tag["Key"])


class State:
    """The file BUCKET.carry. It is safe for concurrent use, and locked against a second run."""

    def __init__(self, bucket):
        self.lock = threading.Lock()
        self.db = sqlite3.connect(bucket + ".carry", isolation_level=None, check_same_thread=False, timeout=0)
        self.db.executescript("""
            PRAGMA locking_mode=EXCLUSIVE; PRAGMA journal_mode=WAL; PRAGMA synchronous=NORMAL;
            CREATE TABLE IF NOT EXISTS facts (name PRIMARY KEY, value);
            -- A copy of a source. `verified` and `attributes` are what the listings showed when they were compared.
            CREATE TABLE IF NOT EXISTS copies (key, source, version, verified, attributes, PRIMARY KEY (key, source));
            -- Keys with a write whose result is not known.
            CREATE TABLE IF NOT EXISTS writing (key PRIMARY KEY);
            DROP TABLE IF EXISTS listed;
            CREATE TABLE listed (key, is_copy, position, version, marker, etag, size, content, attributes,
                PRIMARY KEY (key, is_copy, position)) WITHOUT ROWID;""")

    def run(self, statement, *values):
        with self.lock:
            return self.db.execute(statement, values).fetchall()

    def fact(self, name):
        return next((value for value, in self.run("SELECT value FROM facts WHERE name=?", name)), None)

    def note(self, name, value):
        self.run("REPLACE INTO facts VALUES (?, ?)", name, value)

    def join(self, listings):
        """Yields each key with its entries in two listings, the oldest first. The stores order keys differently."""
        def store(is_copy):
            for position, (key, entry) in enumerate(listings[is_copy]):
                self.run("INSERT INTO listed VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)", key, is_copy, -position, *entry)

        self.run("BEGIN")
        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            list(pool.map(store, (0, 1)))
        self.run("COMMIT")
        key = ""
        while keys := self.run("SELECT DISTINCT key FROM listed WHERE key>? ORDER BY key LIMIT 1000", key):
            for key, in keys:
                rows = self.run("SELECT * FROM listed WHERE key=? ORDER BY is_copy, position", key)
                yield key, *([Entry(*row[3:]) for row in rows if row[1] == is_copy] for is_copy in (0, 1))


class Move:
    """The move of one bucket."""

    def __init__(self, options):
        env = os.environ
        self.options, self.bucket, self.state = options, options.bucket, State(options.bucket)
        self.old = Store(env["OLD"], env["OLD_KEY"], env["OLD_SECRET"], options.jobs)
        self.new = Store(env["NEW"], env["AWS_ACCESS_KEY_ID"], env["AWS_SECRET_ACCESS_KEY"], options.jobs)
        self.old.list_with_metadata()
        self.counts, self.counting = collections.Counter(), threading.Lock()
        if self.state.fact("finished"):
            raise Failure("this bucket was cut over; another run would delete what applications have written since")
        try:
            self.old.s3.head_bucket(Bucket=self.bucket)
        except ClientError as error:
            raise Failure(f"cannot read this bucket in MinIO at {self.old.url}: {error}") from error
        self.versioning = self.old.s3.get_bucket_versioning(Bucket=self.bucket).get("Status")
        self.locked = b"Enabled" in self.old.setting("GET", self.bucket, "object-lock")
        self.history = self.state.fact("history")

    def count(self, what, n=1):
        with self.counting:
            self.counts[what] += n

    def name(self, key, entry):
        return {"Bucket": self.bucket, "Key": key, **({"VersionId": entry.version} if self.history else {})}

    def prepare(self):
        if self.history is None:
            try:
                self.new.s3.create_bucket(Bucket=self.bucket)
            except self.new.s3.exceptions.BucketAlreadyOwnedByYou:
                pass
            self.history = bool(self.versioning) and not self.options.current_only
            has_objects = next(self.new.entries(self.bucket), None)
            if has_objects and self.history:
                raise Failure("the bucket has objects in Tiercel, and must be empty for a copy of all versions. If "
                              f"this move has begun, run it in the directory that has its {self.bucket}.carry")
            if has_objects and not self.options.reuse:
                raise Failure("the bucket has objects in Tiercel; with --reuse, those that MinIO lacks are deleted")
            if self.locked and self.options.current_only:
                raise Failure("a bucket with object lock needs all its versions; omit --current-only")
            self.state.note("history", self.history)
        if self.options.current_only:
            self.state.note("current-only", True)
        self.ignore_acls()
        if self.history:
            self.new.s3.put_bucket_versioning(Bucket=self.bucket, VersioningConfiguration={"Status": "Enabled"})
        if self.locked:  # the default retention comes last, or it would lock every copy for a new period
            self.new.s3.put_object_lock_configuration(
                Bucket=self.bucket, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled"})
        self.check_tier()
        self.carry_settings("encryption", "policy", "tagging", "cors")
        self.try_lifecycle()
        self.state.note("prepared", True)
        self.warn_of_settings()
        print("note: MinIO does not list a/b while an object a exists; the guide says how to find such objects")
        print("prepared; next:", "carry.py verify, which copies all versions" if self.history else "rclone sync")

    def ignore_acls(self):
        """MinIO ignores public-read. BlockPublicAcls would instead reject the uploads that ask for it."""
        block = {}
        if self.new.setting("GET", self.bucket, "publicAccessBlock"):
            block = self.new.s3.get_public_access_block(Bucket=self.bucket)["PublicAccessBlockConfiguration"]
        self.new.s3.put_public_access_block(
            Bucket=self.bucket, PublicAccessBlockConfiguration={**block, "IgnorePublicAcls": True})

    def warn_of_settings(self):
        if re.search(rb"<(Queue|Topic|CloudFunction)>", self.old.setting("GET", self.bucket, "notification")):
            print("WARNING: the bucket notification stays behind; after the cutover, add its webhooks with 'mc event'")
        if b"<Rule>" in self.old.setting("GET", self.bucket, "replication"):
            print("WARNING: Tiercel has no bucket replication; that setting stays behind")
        if b"<Exclude" in self.old.setting("GET", self.bucket, "versioning"):
            print("WARNING: Tiercel versions the whole bucket; the excluded prefixes and folders stay behind")
        response = self.old.send("GET", f"minio/admin/v3/get-bucket-quota?bucket={self.bucket}")
        if response.status_code == 200:
            quota = json.loads(response.content)
            if size := quota.get("size") or quota.get("quota"):
                print(f"WARNING: the bucket's quota of {size} bytes stays behind; Tiercel has quotas only for tenants")
        elif response.status_code != 404:
            print(f"WARNING: cannot read the bucket's quota (status {response.status_code}); any quota stays behind")

    def cors_rules(self):
        """Returns a document that allows the origins of MinIO's server-wide setting cors_allow_origin."""
        if self.old.allows_origin(self.bucket, f"carry://{uuid.uuid4().hex}"):
            origins = ["https://*", "http://*", "*"]  # "*" alone would not allow credentials, which MinIO does
        else:
            origins = configured_origins()
            for origin in origins:
                if "?" in origin or not self.old.allows_origin(self.bucket, origin.replace("*", "carry")):
                    raise Failure(f"cannot carry {origin!r} of cors_allow_origin: it has a '?', or {self.old.url} does "
                                  "not allow it. Add --skip cors and set the rules yourself")
        root = ElementTree.Element("CORSConfiguration")
        rule = ElementTree.SubElement(root, "CORSRule")
        for tag, values in (("AllowedOrigin", origins), ("AllowedMethod", ["GET", "HEAD", "PUT", "POST", "DELETE"]),
                            ("AllowedHeader", ["*"]), ("ExposeHeader", EXPOSED)):
            for value in values:
                ElementTree.SubElement(rule, tag).text = value
        return ElementTree.tostring(root)

    def check_tier(self):
        probe = {"Bucket": self.bucket, "Key": f"carry-{uuid.uuid4().hex}"}
        if version := self.new.s3.put_object(**probe).get("VersionId"):
            probe["VersionId"] = version
        storage_class = self.new.s3.head_object(**probe).get("StorageClass")
        self.new.s3.delete_object(**probe)
        if storage_class == "REDUCED_REDUNDANCY":
            raise Failure("new objects of this bucket would get tier 3; run: tiercel storage tier set 3 --prefix ''")

    def carry_settings(self, *names):
        for name in names:
            if name in self.options.skip:
                continue
            document = self.old.setting("GET", self.bucket, name)
            if name == "cors" and not document:
                document = self.cors_rules()
            if document != (self.state.fact(name) or b""):
                self.new.setting("PUT" if document else "DELETE", self.bucket, name, document)
                self.state.note(name, document)

    def try_lifecycle(self):
        """Finds unsupported rules early. On the bucket itself, they would delete copies while they are verified."""
        if "lifecycle" not in self.options.skip and (rules := self.old.setting("GET", self.bucket, "lifecycle")):
            trial = f"carry-{uuid.uuid4().hex}"
            self.new.s3.create_bucket(Bucket=trial)
            try:
                self.new.setting("PUT", trial, "lifecycle", rules)
            finally:
                self.new.s3.delete_bucket(Bucket=trial)

    def finish(self):
        self.verify()
        self.carry_settings(*SETTINGS)
        self.warn_of_settings()
        if self.versioning:
            self.new.s3.put_bucket_versioning(Bucket=self.bucket, VersioningConfiguration={"Status": self.versioning})
        if self.locked:
            self.new.setting("PUT", self.bucket, "object-lock", self.old.setting("GET", self.bucket, "object-lock"))
        self.state.note("finished", True)
        print("finished; the applications can use Tiercel")

    def verify(self):
        if not self.state.fact("prepared"):
            raise Failure("'carry.py prepare' has not succeeded for this bucket in this directory")
        if self.locked and not self.history:
            raise Failure("MinIO now has object lock here; delete the copy and its .carry file, and start over")
        if self.versioning and not self.history and not self.state.fact("current-only"):
            raise Failure("MinIO now has versioning here; delete the copy and its .carry file, and start over. To "
                          "leave the old versions behind instead, run prepare again with --current-only")
        self.encrypts = bool(self.new.setting("GET", self.bucket, "encryption"))
        listings = [
            ((key, e) for key, newest, e in store.entries(self.bucket) if self.history or newest and not e.marker)
            for store in (self.old, self.new)]
        work, taking = self.state.join(listings), threading.Lock()
        carry = self.carry_history if self.history else self.carry_current
        stopped = threading.Event()

        def worker():
            while not stopped.is_set():
                with taking:
                    job = next(work, None)
                if job is None:
                    return
                try:
                    carry(*job)
                except Exception as error:  # the other keys continue, and the exit status reports it
                    self.count("failed")
                    with self.counting:  # one line at a time
                        print(f"FAILED {job[0]!r}: {error}", flush=True)

        with concurrent.futures.ThreadPoolExecutor(self.options.jobs) as pool:
            try:
                for done in [pool.submit(worker) for _ in range(self.options.jobs)]:
                    done.result()
            finally:
                stopped.set()
        print(", ".join(f"{self.counts[what]} {what}" for what in
                        ("unchanged", "verified", "copied", "deleted", "failed", "bytes compared")))
        if self.counts["failed"] and not self.options.force:
            raise Failure("the copy is not complete; run this again, or correct what has failed")

    def carry_current(self, key, sources, copies):
        if not sources:
            return self.delete(key, copies[0])
        if copies and (self.check(key, sources[0], copies[0]) or self.restore_metadata(key, sources[0], copies[0])):
            return
        self.copy_and_check(key, sources[0])

    def restore_metadata(self, key, source, copy):
        """Restores metadata that rclone has changed, without a transfer. Reports whether the copy is then verified."""
        if source.size != copy.size:
            return False
        name = {"Bucket": self.bucket, "Key": key}
        old, new = self.old.s3.head_object(**name, IfMatch=source.etag), self.new.s3.head_object(**name)
        wanted, has = user_metadata(old), user_metadata(new)
        if all(wanted[field] == has.get(field) for field in RCLONE_METADATA & wanted.keys()):
            return False
        try:
            self.new.s3.copy_object(**name, CopySource=name, MetadataDirective="REPLACE", **self.write_arguments(old))
        except ClientError:  # for example, too large for CopyObject
            return False
        return self.check_newest(key, source)

    def carry_history(self, key, sources, copies):
        """Makes the copies of a key equal to its versions in MinIO, in the same order."""
        source_of = dict(self.state.run("SELECT version, source FROM copies WHERE key=?", key))
        if not self.state.run("SELECT 1 FROM writing WHERE key=?", key) and any(
                copy.version not in source_of for copy in copies):
            raise Failure("Tiercel has a version that this script did not write; see 'tiercel versioning rm'")
        missing = collections.deque(sources)
        for copy in copies:
            if missing and source_of.get(copy.version) == missing[0].content and self.check(key, missing[0], copy):
                missing.popleft()
            else:  # its source is gone, or an older version must come first
                self.delete(key, copy)
        for source in missing:
            self.state.run("REPLACE INTO writing VALUES (?)", key)
            self.copy_and_check(key, source)
        self.state.run("DELETE FROM writing WHERE key=?", key)

    def delete(self, key, copy):
        name = self.name(key, copy)
        if self.locked and not copy.marker and self.new.locks(name)[1]:
            self.new.s3.put_object_legal_hold(**name, LegalHold={"Status": "OFF"})
        try:
            self.new.s3.delete_object(**name)
        except ClientError as error:
            raise Failure(f"cannot delete the version {copy.version}: {error}") from error
        self.state.run("DELETE FROM copies WHERE key=? AND version=?", key, copy.version)
        self.count("deleted")

    def copy_and_check(self, key, source):
        name = {"Bucket": self.bucket, "Key": key}
        if source.marker:
            self.new.s3.delete_object(**name)
        else:
            old = self.old.s3.get_object(**self.name(key, source), IfMatch=source.etag)
            extra = self.write_arguments(old)
            part = max(16 * MIB, source.size // 9000)
            self.new.s3.upload_fileobj(old["Body"], **name, ExtraArgs=extra, Config=TransferConfig(
                multipart_threshold=part, multipart_chunksize=part, use_threads=False))
        self.count("copied")
        if not self.check_newest(key, source):
            raise Failure("the new copy differs from its source")

    def write_arguments(self, old):
        """Returns the arguments of a write that gives a copy the headers of MinIO's response."""
        extra = {field: old[field] for field in HEADERS if field in old}
        extra.update(Metadata=user_metadata(old), StorageClass="STANDARD")
        extra["Metadata"].setdefault("mtime", str(int(old["LastModified"].timestamp())))  # as rclone does
        if "ServerSideEncryption" in old and not self.encrypts:
            extra["ServerSideEncryption"] = "AES256"
        return extra

    def check_newest(self, key, source):
        listed, _, copy = next(self.new.entries(self.bucket, Prefix=key, MaxKeys=1))  # a key precedes longer ones
        return listed == key and self.check(key, source, copy)

    def check(self, key, source, copy):
        """Reports whether a copy has the content and the metadata of its source. If so, it gets its tags and locks."""
        rows = self.state.run("SELECT verified, attributes FROM copies WHERE key=? AND source=?", key, source.content)
        verified, attributes = rows[0] if rows else (None, None)
        if verified == copy.content and (source.marker or attributes and attributes == source.attributes):
            self.count("unchanged")
            return True
        old, new = self.name(key, source), self.name(key, copy)
        if source.marker != copy.marker or source.size != copy.size:
            return False
        if not source.marker:
            if not self.same_metadata(old, new) or verified != copy.content and not self.same_content(
                    {**old, "IfMatch": source.etag}, {**new, "IfMatch": copy.etag}):
                return False
        record = "REPLACE INTO copies VALUES (?, ?, ?, ?, ?)", key, source.content, copy.version, copy.content
        self.state.run(*record, None)  # before a lock makes the copy permanent
        if not source.marker:
            self.carry_attributes(old, new)
            self.state.run(*record, source.attributes)
        self.count("verified")
        return True

    def same_metadata(self, old, new):
        is_directory = old["Key"].endswith("/")
        old, new = self.old.s3.head_object(**old), self.new.s3.head_object(**new)
        if is_directory and not old["ContentLength"]:
            old["ContentType"] = "application/x-directory"  # Tiercel gives it to every directory marker
        wanted = user_metadata(old)
        has = {k: v for k, v in user_metadata(new).items() if k in wanted or k not in RCLONE_METADATA}
        return (wanted == has and all(old.get(field) == new.get(field) for field in HEADERS)
                and new.get("StorageClass") != "REDUCED_REDUNDANCY"
                and ("ServerSideEncryption" not in old or "ServerSideEncryption" in new))

    def same_content(self, old, new):
        bodies = self.old.s3.get_object(**old)["Body"], self.new.s3.get_object(**new)["Body"]
        try:
            for a, b in itertools.zip_longest(*(blocks(body) for body in bodies)):
                if a != b:
                    return False
                self.count("bytes compared", len(a))
            return True
        finally:
            for body in bodies:
                body.close()

    def carry_attributes(self, old, new):
        if (tags := self.old.tags(old)) != self.new.tags(new):
            self.new.s3.put_object_tagging(**new, Tagging={"TagSet": tags})
        if not self.locked:
            return
        (retention, hold), (has_retention, has_hold) = self.old.locks(old), self.new.locks(new)
        if retention and not protects(has_retention, retention):
            self.new.s3.put_object_retention(**new, Retention=retention)
        if hold != has_hold:
            self.new.s3.put_object_legal_hold(**new, LegalHold={"Status": "ON" if hold else "OFF"})
        has_retention, has_hold = self.new.locks(new)
        if retention and not protects(has_retention, retention) or hold != has_hold:
            raise Failure(f"the version {new['VersionId']} has not got the locks of its source")


def user_metadata(response):
    return {name.lower(): value for name, value in response["Metadata"].items()}


def configured_origins():
    """Returns MinIO's cors_allow_origin. It needs mc, because MinIO encrypts the responses with its configuration."""
    command = "mc admin config get old api --json"
    try:
        output = subprocess.run(command.split(), check=True, capture_output=True, timeout=60).stdout
        setting, = (kv for kv in json.loads(output)["config"][0]["kv"] if kv["key"] == "cors_allow_origin")
    except (OSError, subprocess.SubprocessError, LookupError, ValueError) as error:
        raise Failure(f"MinIO restricts the origins of pages, and '{command}' does not show them: {error}\n"
                      "Correct that, or add --skip cors and set the rules yourself.") from error
    return setting.get("envOverride", setting)["value"].split(",")


def protects(retention, wanted):
    return bool(retention) and retention["Mode"] in (wanted["Mode"], "COMPLIANCE") and (
        retention["RetainUntilDate"] >= wanted["RetainUntilDate"])


def blocks(body):
    """Yields whole MiB, however much each read returns."""
    block = b""
    while more := body.read(MIB - len(block)):
        block += more
        if len(block) == MIB:
            yield block
            block = b""
    if block:
        yield block


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("step", choices=["prepare", "verify", "finish"])
    parser.add_argument("bucket")
    parser.add_argument("--current-only", action="store_true", help="prepare: leave old versions behind")
    parser.add_argument("--reuse", action="store_true", help="prepare: accept a bucket that has objects in Tiercel")
    parser.add_argument("--force", action="store_true", help="finish: leave the keys that fail as they are")
    parser.add_argument("--skip", action="append", default=[], choices=SETTINGS, help="leave a setting behind")
    parser.add_argument("--jobs", type=int, default=16, help="keys in flight (default: 16)")
    options = parser.parse_args()
    if not re.fullmatch(r"[\w.-]+", options.bucket):
        parser.error(f"{options.bucket!r} is not the name of a bucket")
    if not 1 <= options.jobs <= 256:
        parser.error("--jobs must be from 1 to 256")
    for variable in "OLD OLD_KEY OLD_SECRET NEW AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY".split():
        if not os.environ.get(variable):
            parser.error(f"the variable {variable} is not set")
    try:
        getattr(Move(options), options.step)()
    except (Failure, BotoCoreError, ClientError, sqlite3.Error) as error:
        reason = "another run is moving this bucket" if str(error) == "database is locked" else error
        sys.exit(f"carry.py {options.step} {options.bucket}: {reason}")
    except KeyboardInterrupt:
        sys.exit(f"carry.py {options.step} {options.bucket}: interrupted; run it again to continue")


if __name__ == "__main__":
    main()
