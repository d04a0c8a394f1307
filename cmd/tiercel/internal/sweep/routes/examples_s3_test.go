package routes

import (
	"crypto/hmac"
	"crypto/md5"
	"crypto/sha1"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"strings"

	"github.com/stretchr/testify/require"

	"tiercel/httpapi/s3"
	"tiercel/httpapi/s3/sts"
)

const (
	someTags  = `<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>`
	publicACL = `<AccessControlPolicy><Owner><ID>default</ID></Owner><AccessControlList><Grant>` +
		`<Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="CanonicalUser"><ID>default</ID>` +
		`</Grantee><Permission>FULL_CONTROL</Permission></Grant><Grant>` +
		`<Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="Group">` +
		`<URI>http://acs.amazonaws.com/groups/global/AllUsers</URI></Grantee><Permission>READ</Permission>` +
		`</Grant></AccessControlList></AccessControlPolicy>`
)

// s3Documents has the bodies of the operations that need nothing but a bucket and an object.
var s3Documents = map[string]string{
	"DeleteObjects": `<Delete><Object><Key>key</Key></Object></Delete>`,
	"PutBucketAcl":  publicACL, "PutObjectAcl": publicACL, "PutBucketTagging": someTags, "PutObjectTagging": someTags,
	"PutBucketCors": `<CORSConfiguration><CORSRule><AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod>` +
		`</CORSRule></CORSConfiguration>`,
	"PutBucketEncryption": `<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>` +
		`<SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule>` +
		`</ServerSideEncryptionConfiguration>`,
	"PutBucketLifecycleConfiguration": `<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter><Prefix>old/` +
		`</Prefix></Filter><Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>`,
	"PutBucketNotificationConfiguration": `<NotificationConfiguration><QueueConfiguration>` +
		`<Queue>arn:minio:sqs::no-such-hook:webhook</Queue><Event>s3:ObjectCreated:*</Event></QueueConfiguration>` +
		`</NotificationConfiguration>`,
	"PutBucketOwnershipControls": `<OwnershipControls><Rule><ObjectOwnership>ObjectWriter</ObjectOwnership></Rule>` +
		`</OwnershipControls>`,
	"PutBucketPolicy": `{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Principal":"*",` +
		`"Action":"s3:GetObject","Resource":"arn:aws:s3:::pail/secret"}]}`,
	"PutPublicAccessBlock": `<PublicAccessBlockConfiguration><BlockPublicPolicy>true</BlockPublicPolicy>` +
		`</PublicAccessBlockConfiguration>`,
	"PutBucketVersioning": `<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>`,
	"PutObjectLockConfiguration": `<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>` +
		`</ObjectLockConfiguration>`,
	"PutObjectRetention": `<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>2099-01-01T00:00:00Z</RetainUntilDate>` +
		`</Retention>`,
	"PutObjectLegalHold": `<LegalHold><Status>ON</Status></LegalHold>`,
	"CreateBucket":       `<CreateBucketConfiguration></CreateBucketConfiguration>`,
}

func (r *rig) s3Examples() (all []example) {
	r.must(request{service: "s3", line: "PUT /pail"})
	for _, route := range s3.Routes() {
		line := strings.NewReplacer(" service", " /", " bucket", " /pail", " object", " /pail/key").Replace(route.Route)
		q := request{service: "s3", line: line}
		if route.Copies {
			q = q.with("X-Amz-Copy-Source", "pail/key").replaced("/key", "/copy")
		}
		for _, e := range r.s3Variants(route, q) {
			build := e.make
			e.route, e.takesBody = "S3 "+route.Name+" "+route.Route, route.TakesBody
			e.make = func() request {
				r.must(request{service: "s3", line: "PUT /pail/key", body: content[:20_000]})
				return build()
			}
			all = append(all, e)
		}
	}
	return all
}

func (r *rig) s3Variants(route s3.Route, q request) []example {
	withUpload := func(q request) request {
		id := r.find(r.must(request{service: "s3", line: "POST /pail/key?uploads"}), `<UploadId>(.*?)<`)
		r.must(request{service: "s3", line: "PUT /pail/key?partNumber=1&uploadId=" + id, body: "part"})
		q.line += "=" + id
		if strings.HasPrefix(q.line, "PUT") {
			q.line += "&partNumber=2"
		}
		return q
	}
	plain := records(q.line, content[:1000], content[1000:70_000], content[70_000:]).to("s3")
	switch text, known := s3Documents[route.Name]; {
	case route.Name == "PutObject":
		return []example{
			{variant: "unsigned", make: fixed(plain)}, {variant: "aws-chunked", make: fixed(awsChunked(q))},
		}
	case route.Name == "UploadPart":
		return []example{
			{variant: "unsigned", make: func() request { return withUpload(plain) }},
			{variant: "aws-chunked", make: func() request { return withUpload(awsChunked(q)) }},
		}
	case route.Name == "CompleteMultipartUpload":
		text = fmt.Sprintf(`<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>"%x"</ETag></Part>`+
			`</CompleteMultipartUpload>`, md5.Sum([]byte("part")))
		return []example{{make: func() request { return withUpload(document(q.line, text).to("s3")) }}}
	case route.Name == "PostObject":
		return []example{{make: fixed(form(q)), needsLength: true}}
	case known:
		e := example{make: fixed(document(q.line, text).to("s3"))}
		switch route.Name {
		case "CreateBucket":
			e.make = fixed(document("PUT /other", text).to("s3"))
		case "PutBucketPolicy": // its white space counts against its size
			e.make = fixed(records(q.line, text, " ").to("s3"))
		case "PutBucketNotificationConfiguration": // the catalog gets the command, and rejects its target
			e.status = 400
		case "PutBucketEncryption": // the node has no keyring
			e.status, e.readOnly = 400, true
		}
		return []example{e}
	case route.Absent && route.TakesBody:
		return []example{{make: fixed(document(q.line, "<A><B/></A>").to("s3")), status: 501, readOnly: true}}
	case strings.HasSuffix(q.line, "uploadId"):
		return []example{{make: func() request { return withUpload(q) }}}
	}
	require.False(r.t, route.TakesBody, "add a body for %s to s3Documents", route.Name)
	return []example{{make: fixed(q)}}
}

// awsChunked returns a request with content in S3's own chunks, which the chunks of HTTP may wrap.
func awsChunked(q request) request {
	sum := base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE([]byte(content))))
	chunk := func(data string) string { return fmt.Sprintf("%x\r\n%s\r\n", len(data), data) }
	return records(q.line, chunk(content[:64<<10]), chunk(content[64<<10:]), "0\r\n",
		"x-amz-checksum-crc32:"+sum+"\r\n", "\r\n").to("s3").
		with("X-Amz-Content-Sha256", "STREAMING-UNSIGNED-PAYLOAD-TRAILER").with("Content-Encoding", "aws-chunked").
		with("X-Amz-Trailer", "x-amz-checksum-crc32").with("X-Amz-Decoded-Content-Length", fmt.Sprint(len(content)))
}

// form returns an HTML form with a field after its file, as the button of a page adds.
func form(q request) request {
	policy := base64.StdEncoding.EncodeToString(
		[]byte(`{"expiration":"2099-01-01T00:00:00Z","conditions":[{"bucket":"pail"},{"key":"key"}]}`))
	mac := hmac.New(sha1.New, []byte(secretKey))
	mac.Write([]byte(policy))
	field := func(name, value string) string {
		return fmt.Sprintf("\r\nContent-Disposition: form-data; name=%q\r\n\r\n%s\r\n--edge", name, value)
	}
	head := "--edge" + field("key", "key") + field("AWSAccessKeyId", accessKey) + field("policy", policy) +
		field("signature", base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	return records(q.line, head+field("file", content)+"\r\n", field("submit", content[:10_000])[2:]+"--\r\n", "\r\n").
		to("anonymous").with("Content-Type", "multipart/form-data; boundary=edge")
}

func (r *rig) stsExamples() (all []example) {
	for _, action := range sts.Actions() {
		parts, service := []string{"Action=" + action, "&Version=2011-06-15"}, "sts"
		if action == "AssumeRoleWithWebIdentity" { // it has no signature, and a cut must not drop its limit
			parts, service = []string{parts[0] + "&WebIdentityToken=jwt", "&DurationSeconds=900"}, "anonymous"
		}
		q := records("POST /", parts...).to(service).with("Content-Type", "application/x-www-form-urlencoded")
		all = append(all, example{route: "STS " + action, takesBody: true, readOnly: true, make: fixed(q)})
	}
	return all
}
