package s3

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/s3/s3err"
)

// operation is one operation of S3.
type operation struct {
	name string
	// route is the method, the scope and, after "?", the query parameter that selects the operation.
	route string
	// action is its name in policies, without "s3:". If the operation can name a version, versionAction is the name of
	// that request.
	action, versionAction string
	access                accessRule
	body                  body
	serve                 func(*request) error
}

// accessRule says who may call an operation, and on which resources its action is checked. Unless stated otherwise,
// that is the bucket or object in the URL, and the bucket must exist. grantsFor has the grants that an action needs.
type accessRule uint8

const (
	standard accessRule = iota
	// signed is standard, but never allowed without a key.
	signed
	// writesObject also checks the actions of the attributes that the request sets.
	writesObject
	// copiesObject is signed and writesObject, and checks GetObject on the source. x-amz-copy-source selects it.
	copiesObject
	// startsUpload is signed and writesObject.
	startsUpload
	// eachKey is signed. The handler checks the action on each key in the body.
	eachKey
	// managesPolicy is signed. See access.ReadsPolicy and access.ChangesPolicy.
	managesPolicy
	// anyBucket is signed, and needs no existing bucket.
	anyBucket
	// preflight is not authenticated: browsers send it without credentials.
	preflight
)

// body says what the body of a request may be. A positive value is the limit in bytes of an XML or JSON document.
type body int

const (
	bodyNone    body = 0
	bodyContent body = -1 // streamed into an object or a part
	bodyForm    body = -2 // an HTML form
	document    body = 64 << 10
	// longDocument is enough to complete an upload of 10,000 parts.
	longDocument body = 4 << 20
)

// operations returns the table of all operations. A request that matches no row changes nothing.
func operations() []operation {
	return slices.Concat(bucketOperations(), objectOperations(), absentOperations())
}

// Route describes an operation for the tests that try all of them.
type Route struct {
	Name, Route       string // as in operation
	TakesBody, Copies bool
	Absent            bool // it belongs to one of absentFeatures
}

// Routes returns all operations.
func Routes() (all []Route) {
	table := operations()
	present := len(table) - len(absentOperations())
	for i, op := range table {
		all = append(all, Route{op.name, op.route, op.body != bodyNone, op.access == copiesObject, i >= present})
	}
	return all
}

func bucketOperations() []operation {
	type r = *request
	return []operation{
		{"ListBuckets", "GET service", "", "", anyBucket, bodyNone, r.listBuckets},
		{"ListenNotification", "GET service?events", "", "", anyBucket, bodyNone, r.listen},
		{"Preflight", "OPTIONS bucket", "", "", preflight, bodyNone, r.preflight},
		{"Preflight", "OPTIONS object", "", "", preflight, bodyNone, r.preflight},

		{"CreateBucket", "PUT bucket", createBucket, "", anyBucket, document, r.createBucket},
		{"HeadBucket", "HEAD bucket", listBucket, "", standard, bodyNone, r.headBucket},
		{"DeleteBucket", "DELETE bucket", "DeleteBucket", "", standard, bodyNone, r.deleteBucket},
		{"GetBucketLocation", "GET bucket?location", "GetBucketLocation", "", standard, bodyNone, r.getLocation},
		{"ListObjects", "GET bucket", listBucket, "", standard, bodyNone, r.listObjects},
		{"ListObjectVersions", "GET bucket?versions", listVersions, "", standard, bodyNone, r.listVersions},
		{"ListenBucketNotification", "GET bucket?events", listenBucket, "", signed, bodyNone, r.listen},
		{"DeleteObjects", "POST bucket?delete", deleteObject, deleteVersion, eachKey, longDocument, r.deleteObjects},
		{"PostObject", "POST bucket", putObject, "", writesObject, bodyForm, r.postObject},

		{"GetBucketAcl", "GET bucket?acl", "GetBucketAcl", "", standard, bodyNone, r.getBucketACL},
		{"PutBucketAcl", "PUT bucket?acl", "PutBucketAcl", "", standard, document, r.putBucketACL},
		{"GetBucketCors", "GET bucket?cors", "GetBucketCORS", "", standard, bodyNone, r.getCORS},
		{"PutBucketCors", "PUT bucket?cors", "PutBucketCORS", "", standard, document, r.putCORS},
		{"DeleteBucketCors", "DELETE bucket?cors", "PutBucketCORS", "", standard, bodyNone,
			removes(func(b *bucketRow) { b.Cors = "" })},
		{"GetBucketEncryption", "GET bucket?encryption", "GetEncryptionConfiguration", "", standard, bodyNone,
			r.getEncryption},
		{"PutBucketEncryption", "PUT bucket?encryption", "PutEncryptionConfiguration", "", signed, document,
			r.putEncryption},
		{"DeleteBucketEncryption", "DELETE bucket?encryption", "PutEncryptionConfiguration", "", signed, bodyNone,
			r.deleteEncryption},
		{"GetBucketLifecycleConfiguration", "GET bucket?lifecycle", "GetLifecycleConfiguration", "", standard,
			bodyNone, r.getLifecycle},
		{"PutBucketLifecycleConfiguration", "PUT bucket?lifecycle", "PutLifecycleConfiguration", "", standard,
			longDocument, r.changeLifecycle},
		{"DeleteBucketLifecycle", "DELETE bucket?lifecycle", "PutLifecycleConfiguration", "", standard, bodyNone,
			r.changeLifecycle},
		{"GetBucketNotificationConfiguration", "GET bucket?notification", "GetBucketNotification", "", standard,
			bodyNone, r.getNotifications},
		{"PutBucketNotificationConfiguration", "PUT bucket?notification", putNotification, "", signed, document,
			r.putNotifications},
		{"GetBucketOwnershipControls", "GET bucket?ownershipControls", "GetBucketOwnershipControls", "", signed,
			bodyNone, r.getOwnership},
		{"PutBucketOwnershipControls", "PUT bucket?ownershipControls", "PutBucketOwnershipControls", "", signed,
			document, r.putOwnership},
		{"DeleteBucketOwnershipControls", "DELETE bucket?ownershipControls", "PutBucketOwnershipControls", "", signed,
			bodyNone, r.deleteOwnership},
		{"GetBucketPolicy", "GET bucket?policy", "GetBucketPolicy", "", managesPolicy, bodyNone, r.getPolicy},
		{"PutBucketPolicy", "PUT bucket?policy", "PutBucketPolicy", "", managesPolicy, document, r.putPolicy},
		{"DeleteBucketPolicy", "DELETE bucket?policy", "DeleteBucketPolicy", "", managesPolicy, bodyNone,
			r.deletePolicy},
		{"GetBucketPolicyStatus", "GET bucket?policyStatus", "GetBucketPolicyStatus", "", managesPolicy, bodyNone,
			r.getPolicyStatus},
		{"GetPublicAccessBlock", "GET bucket?publicAccessBlock", "GetBucketPublicAccessBlock", "", signed, bodyNone,
			r.getPublicAccessBlock},
		{"PutPublicAccessBlock", "PUT bucket?publicAccessBlock", "PutBucketPublicAccessBlock", "", signed, document,
			r.putPublicAccessBlock},
		{"DeletePublicAccessBlock", "DELETE bucket?publicAccessBlock", "PutBucketPublicAccessBlock", "", signed,
			bodyNone, r.deletePublicAccessBlock},
		{"GetBucketTagging", "GET bucket?tagging", "GetBucketTagging", "", standard, bodyNone, r.getBucketTags},
		{"PutBucketTagging", "PUT bucket?tagging", "PutBucketTagging", "", standard, document, r.putBucketTags},
		{"DeleteBucketTagging", "DELETE bucket?tagging", "PutBucketTagging", "", standard, bodyNone,
			removes(func(b *bucketRow) { b.Tags = "" })},
		{"GetBucketVersioning", "GET bucket?versioning", "GetBucketVersioning", "", standard, bodyNone,
			r.getVersioning},
		{"PutBucketVersioning", "PUT bucket?versioning", "PutBucketVersioning", "", standard, document,
			r.putVersioning},
		{"GetObjectLockConfiguration", "GET bucket?object-lock", "GetBucketObjectLockConfiguration", "", standard,
			bodyNone, r.getLockConfiguration},
		{"PutObjectLockConfiguration", "PUT bucket?object-lock", "PutBucketObjectLockConfiguration", "", signed,
			document, r.putLockConfiguration},
	}
}

func objectOperations() []operation {
	type r = *request
	return []operation{
		{"GetObject", "GET object", getObject, getVersion, standard, bodyNone, r.getObject},
		{"HeadObject", "HEAD object", getObject, getVersion, standard, bodyNone, r.getObject},
		{"GetObjectAttributes", "GET object?attributes", getAttributes, "GetObjectVersionAttributes", standard,
			bodyNone, r.getAttributes},
		{"PutObject", "PUT object", putObject, "", writesObject, bodyContent, r.putObject},
		{"CopyObject", "PUT object", putObject, "", copiesObject, bodyNone, r.copyObject},
		{"DeleteObject", "DELETE object", deleteObject, deleteVersion, standard, bodyNone, r.deleteObject},
		{"GetObjectAcl", "GET object?acl", "GetObjectAcl", "GetObjectVersionAcl", standard, bodyNone, r.getObjectACL},
		{"PutObjectAcl", "PUT object?acl", putObjectACL, "PutObjectVersionAcl", standard, document, r.putObjectACL},
		{"GetObjectTagging", "GET object?tagging", "GetObjectTagging", "GetObjectVersionTagging", standard, bodyNone,
			r.getObjectTags},
		{"PutObjectTagging", "PUT object?tagging", putObjectTags, "PutObjectVersionTagging", standard, document,
			r.putObjectTags},
		{"DeleteObjectTagging", "DELETE object?tagging", "DeleteObjectTagging", "DeleteObjectVersionTagging", standard,
			bodyNone, r.deleteObjectTags},
		{"GetObjectRetention", "GET object?retention", getRetention, getRetention, standard, bodyNone, r.getRetention},
		{"PutObjectRetention", "PUT object?retention", putRetention, putRetention, signed, document, r.putRetention},
		{"GetObjectLegalHold", "GET object?legal-hold", getLegalHold, getLegalHold, standard, bodyNone, r.getLegalHold},
		{"PutObjectLegalHold", "PUT object?legal-hold", putLegalHold, putLegalHold, signed, document, r.putLegalHold},

		{"CreateMultipartUpload", "POST object?uploads", putObject, "", startsUpload, bodyNone, r.createUpload},
		{"UploadPart", "PUT object?uploadId", putObject, "", standard, bodyContent, r.uploadPart},
		{"UploadPartCopy", "PUT object?uploadId", putObject, "", copiesObject, bodyNone, r.copyPart},
		{"CompleteMultipartUpload", "POST object?uploadId", putObject, "", standard, longDocument, r.completeUpload},
		{"AbortMultipartUpload", "DELETE object?uploadId", "AbortMultipartUpload", "", standard, bodyNone,
			r.abortUpload},
		{"ListParts", "GET object?uploadId", "ListMultipartUploadParts", "", standard, bodyNone, r.listParts},
		{"ListMultipartUploads", "GET bucket?uploads", listUploads, "", standard, bodyNone,
			r.listUploads},
	}
}

// The actions that access.go refers to.
const (
	listBucket, listVersions    = "ListBucket", "ListBucketVersions"
	getObject, getVersion       = "GetObject", "GetObjectVersion"
	deleteObject, deleteVersion = "DeleteObject", "DeleteObjectVersion"
	listUploads, createBucket   = "ListBucketMultipartUploads", "CreateBucket"
	getAttributes               = "GetObjectAttributes"
	putObject                   = "PutObject"
	putObjectACL, putObjectTags = "PutObjectAcl", "PutObjectTagging"
	listenBucket                = "ListenBucketNotification"
	putNotification             = "PutBucketNotification"
)

// grantsFor returns the grants that an action of a policy needs.
func grantsFor(action string) model.Actions {
	switch action {
	case putObject, putObjectACL, putObjectTags, "DeleteObjectTagging", "AbortMultipartUpload":
		return model.ActionWrite
	case createBucket:
		return access.CreateBucket.Actions
	case deleteObject:
		return model.ActionDelete
	case "DeleteBucket", "PutLifecycleConfiguration":
		// Lifecycle rules can delete objects, so they need the same grants as deleting the bucket.
		return model.ActionConfigure | model.ActionDelete
	case "PutBucketPolicy", "DeleteBucketPolicy", "PutBucketPublicAccessBlock", "PutBucketOwnershipControls":
		return model.FileActions // each can open the bucket to others
	case bypassGovernance:
		return model.ActionAdmin
	}
	if strings.HasPrefix(action, "Get") || strings.HasPrefix(action, "List") {
		return model.ActionRead
	}
	// All other settings of buckets, and the retention and legal hold of objects.
	return model.ActionConfigure
}

func reads(method string) bool { return method == http.MethodGet || method == http.MethodHead }

// absentFeature is a feature of buckets that does not exist here. GET answers as S3 does for a bucket that has not
// configured it, because tools such as Terraform read every feature. DELETE succeeds. PUT is rejected, unless it
// turns the feature off with an empty document.
type absentFeature struct {
	subresource string
	action      string // after Get or Put
	// GET returns a document with this root and content. If root is empty, or the request names one configuration by
	// its id, it returns a 404 with this code.
	root, content, code string
}

const (
	emptyList   = "<IsTruncated>false</IsTruncated>"
	noSuchEntry = "NoSuchConfiguration"
)

var absentFeatures = []absentFeature{
	{"abac", "BucketAbac", "AbacStatus", "<Status>Disabled</Status>", ""},
	{"accelerate", "AccelerateConfiguration", "AccelerateConfiguration", "", ""},
	{"analytics", "AnalyticsConfiguration", "ListBucketAnalyticsConfigurationResult", emptyList, noSuchEntry},
	{"intelligent-tiering", "IntelligentTieringConfiguration", "ListBucketIntelligentTieringConfigurationsOutput",
		emptyList, noSuchEntry},
	{"inventory", "InventoryConfiguration", "ListInventoryConfigurationsResult", emptyList, noSuchEntry},
	{"logging", "BucketLogging", "BucketLoggingStatus", "", ""},
	{"metrics", "MetricsConfiguration", "ListMetricsConfigurationsResult", emptyList, noSuchEntry},
	{"replication", "ReplicationConfiguration", "", "", "ReplicationConfigurationNotFoundError"},
	{"requestPayment", "BucketRequestPayment", "RequestPaymentConfiguration", "<Payer>BucketOwner</Payer>", ""},
	{"website", "BucketWebsite", "", "", "NoSuchWebsiteConfiguration"},
}

// absentOperations returns the rows of the table for absentFeatures.
func absentOperations() (rows []operation) {
	for _, f := range absentFeatures {
		route := " bucket?" + f.subresource
		put := "Put" + f.action
		rows = append(rows,
			operation{"Get" + f.action, "GET" + route, "Get" + f.action, "", standard, bodyNone, f.get},
			operation{put, "PUT" + route, put, "", standard, document, f.put})
		if f.code != "" { // S3 has no DELETE for the others
			rows = append(rows, operation{"Delete" + f.action, "DELETE" + route, put, "", standard, bodyNone,
				func(r *request) error { return r.noContent(nil) }})
		}
	}
	return rows
}

func (f absentFeature) get(r *request) error {
	if f.root == "" || r.hasParam("id") {
		return r.errNotConfigured(cmp.Or(f.code, noSuchEntry),
			"The specified bucket does not have a "+f.subresource+" configuration")
	}
	return r.reply(f.root, struct {
		Content string `xml:",innerxml"`
	}{f.content})
}

func (f absentFeature) put(r *request) error {
	var sent struct {
		Elements []struct{} `xml:",any"`
	}
	// An empty document turns a feature off only if GET returns an empty one for it, as for logging.
	if f.root != "" && f.content == "" && r.decode(f.root, &sent) == nil && len(sent.Elements) == 0 {
		return nil // it is the document that GET returns
	}
	return s3err.Unsupported("buckets have no %s configuration here; nothing was changed", f.subresource)
}
