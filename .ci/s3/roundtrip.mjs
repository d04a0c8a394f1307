// Stores the files of $TREE at $URL with the AWS SDK for JavaScript, and reads them back into ./back.
// The SDK sends streams as aws-chunked, with a checksum in a trailer.
import assert from "node:assert";
import fs from "node:fs";
import path from "node:path";
import { S3 } from "@aws-sdk/client-s3";

const { URL: endpoint, TREE: tree, BUCKET: Bucket } = process.env;
const s3 = new S3({ endpoint, region: "us-east-1", forcePathStyle: true });
const partBytes = 5 << 20;

await s3.createBucket({ Bucket });
for (const Key of fs.readdirSync(tree, { recursive: true })) {
  const file = path.join(tree, Key);
  const stat = fs.statSync(file);
  if (stat.isDirectory()) continue;
  if (stat.size <= partBytes) {
    await s3.putObject({ Bucket, Key, Body: fs.createReadStream(file), ContentLength: stat.size });
    continue;
  }
  const { UploadId } = await s3.createMultipartUpload({ Bucket, Key });
  const Parts = [];
  for (let start = 0; start < stat.size; start += partBytes) {
    const ContentLength = Math.min(partBytes, stat.size - start);
    const Body = fs.createReadStream(file, { start, end: start + ContentLength - 1 });
    const PartNumber = Parts.length + 1;
    const { ETag } = await s3.uploadPart({ Bucket, Key, UploadId, PartNumber, Body, ContentLength });
    Parts.push({ PartNumber, ETag });
  }
  await s3.completeMultipartUpload({ Bucket, Key, UploadId, MultipartUpload: { Parts } });
}
for (const { Key } of (await s3.listObjectsV2({ Bucket })).Contents) {
  const object = await s3.getObject({ Bucket, Key, ChecksumMode: "ENABLED" });
  assert.strictEqual(object.ContentEncoding, undefined);
  const file = path.join("back", Key);
  fs.mkdirSync(path.dirname(file), { recursive: true });
  await fs.promises.writeFile(file, object.Body);
}
