package s3

import (
	"cmp"
	"encoding/xml"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"tiercel/cluster/access/policy"
	"tiercel/cluster/catalog/guard"
	"tiercel/cluster/encoding"
	"tiercel/cluster/model"
	"tiercel/httpapi/s3/cors"
	"tiercel/httpapi/s3/s3err"
	"tiercel/httpapi/s3/signature"
	"tiercel/httpapi/s3/sse"
	"tiercel/messages"
)

// This file has the settings that protect a bucket: policy, public access block, ownership, CORS and encryption.

func (r *request) getPolicy() error {
	text, err := r.setting((*bucketRow).GetPolicy, "NoSuchBucketPolicy", "The bucket policy does not exist.")
	if err != nil {
		return err
	}
	return r.replyRaw("application/json", []byte(text))
}

func errMalformedPolicy(err error) error {
	if e, ok := errors.AsType[*model.Error](err); ok && e.Code == model.CodeInvalidArgument {
		return s3err.New(http.StatusBadRequest, "MalformedPolicy", "%s", e.Message)
	}
	return err
}

// principalNamed implements policy.Resolver. All calls for one policy have the same now, so that they wait for at most
// one refresh of the node's credentials.
func (r *request) principalNamed(keyOrName string, now time.Time) (string, error) {
	switch _, who, err := r.Keys.Key(keyOrName, now); {
	case err == nil && cmp.Or(who.Tenant, model.DefaultTenant) == r.Tenant:
		if who.Name != keyOrName && r.Keys.HasPrincipal(r.Tenant, keyOrName) { // an adopted key may look like a name
			return "", model.Errorf(model.CodeInvalidArgument, "read a policy",
				"%q is both a principal and the access key of another one; write the principal's ARN", keyOrName)
		}
		return who.Name, nil
	case err != nil && model.CodeOf(err) != model.CodeUnauthenticated:
		return "", err
	case r.Keys.HasPrincipal(r.Tenant, keyOrName):
		return keyOrName, nil
	}
	return "", nil
}

// policyInBody returns a new policy, and the text to store.
func (r *request) policyInBody() (p *policy.Policy, text []byte, err error) {
	if p, err = policy.Parse(r.document, r.bucket); err != nil {
		return nil, nil, err
	}
	if err = p.Check(policy.Vocabulary{BucketActions: r.actions.bucket, ObjectActions: r.actions.object}); err != nil {
		return nil, nil, err
	}
	now := time.Now()
	text, err = policy.Bind(r.document, r.Tenant, func(s string) (string, error) { return r.principalNamed(s, now) })
	if err == nil {
		p, err = policy.Parse(text, r.bucket) // an ARN cannot hold every name
	}
	return p, text, err
}

func (r *request) deletePolicy() error {
	return r.noContent(r.changeSettings(func(b *bucketRow) { b.Policy = "" }, r.mayChangePolicy))
}

func (r *request) putPolicy() error {
	p, text, err := r.policyInBody()
	if err != nil {
		return errMalformedPolicy(err)
	}
	// Only an admin's policy can allow the bypass (PolicyByAdmin); otherwise a writer could allow it to itself. A
	// statement that names the action would have no effect, so it is rejected. A pattern such as s3:* is accepted, and
	// does not include it.
	if !r.isAdmin() && p.AllowsByName("s3:"+bypassGovernance) {
		return s3err.Denied("only an admin key can store a policy that allows s3:%s", bypassGovernance)
	}
	set := func(b *bucketRow) {
		b.Policy = string(text)
		b.PolicyByAdmin = r.isAdmin()
	}
	return r.noContent(r.changeSettings(set, func(b *record) error {
		if b.block.BlockPublicPolicy && p.Public() {
			return s3err.Denied("the public access block of this bucket has BlockPublicPolicy")
		}
		return r.mayChangePolicy(b)
	}))
}

// getPolicyStatus reports whether the policy or the ACL of a bucket is public. It does not look at objects.
func (r *request) getPolicyStatus() error {
	b, err := r.readRecord(r.bucket)
	if err != nil {
		return err
	}
	return r.reply("PolicyStatus", struct{ IsPublic bool }{
		(b.policy != nil && b.policy.Public()) || (b.honorsACLs() && b.row.GetPublicRead()),
	})
}

const rootPublicBlock = "PublicAccessBlockConfiguration"

type publicAccessBlock struct {
	BlockPublicAcls, IgnorePublicAcls, BlockPublicPolicy, RestrictPublicBuckets bool
}

func (r *request) getPublicAccessBlock() error {
	text, err := r.setting((*bucketRow).GetPublicAccessBlock, "NoSuchPublicAccessBlockConfiguration",
		"The public access block configuration was not found")
	if err != nil {
		return err
	}
	return r.replyRaw("application/xml", []byte(xml.Header+text))
}

func (r *request) putPublicAccessBlock() error {
	var in publicAccessBlock
	if err := r.decode(rootPublicBlock, &in); err != nil {
		return err
	}
	text, err := encodeXML(rootPublicBlock, in)
	if err != nil {
		return err
	}
	return r.setBlock(in, string(text[len(xml.Header):]))
}

func (r *request) deletePublicAccessBlock() error {
	return r.noContent(r.setBlock(publicAccessBlock{}, ""))
}

// setBlock replaces the public access block. text is its stored form.
func (r *request) setBlock(block publicAccessBlock, text string) error {
	return r.changeSettings(func(b *bucketRow) {
		b.PublicAccessBlock = text
		// The block is a guard once an admin has set it. Others can then only add flags, and it stays a guard.
		b.BlockByAdmin = block != publicAccessBlock{} && (b.BlockByAdmin || r.isAdmin())
	}, func(b *record) error {
		return r.mayLift(b.row.GetBlockByAdmin() && !block.includes(b.block), "public access block")
	})
}

// includes reports whether b has all flags of other.
func (b publicAccessBlock) includes(other publicAccessBlock) bool {
	return (b.BlockPublicAcls || !other.BlockPublicAcls) && (b.IgnorePublicAcls || !other.IgnorePublicAcls) &&
		(b.BlockPublicPolicy || !other.BlockPublicPolicy) && (b.RestrictPublicBuckets || !other.RestrictPublicBuckets)
}

// mayLift rejects a request that lifts a guard of an admin, unless it comes from an admin.
func (r *request) mayLift(lifts bool, setting string) error {
	if lifts && !r.isAdmin() {
		return s3err.Denied("an admin has set the %s; weakening or removing it needs the action admin", setting)
	}
	return nil
}

// mayDeleteSettings rejects the deletion of a bucket if the next one of that name would lack a guard of an admin. The
// catalog guards its versioning.
func (r *request) mayDeleteSettings(b *record) error {
	rule, err := r.encodingRule("/" + r.bucket + "/")
	if err != nil {
		return err
	}
	if err := r.mayLift(b.row.GetBlockByAdmin(), "public access block"); err != nil {
		return err
	}
	if err := r.mayLift(b.row.GetOwnershipByAdmin(), "object ownership"); err != nil {
		return err
	}
	// Inherits marks a rule that PutBucketEncryption has created. Only such a rule is deleted with its bucket.
	return r.mayLift(rule.GetInherits() && rule.ByAdmin, "default encryption")
}

// checkKeyOf rejects a new object that asks for another key than the one in an admin's rule.
func (r *request) checkKeyOf(a *attributes) error {
	if a.encryption.Mode == model.NotEncrypted || r.isAdmin() {
		return nil
	}
	rules, err := r.Store.EncodingRules(r.ctx, r.Tenant)
	if name := encoding.Guard(rules, a.path).GetKeyName(); name != "" && name != a.encryption.KeyName {
		return s3err.Denied("an admin's rule requires the key %q here; name it, or send no encryption header", name)
	}
	return err
}

const (
	rootOwnership = "OwnershipControls"
	// ownerEnforced disables ACLs. The other two values do not differ here: the tenant owns every object.
	ownerEnforced = guard.OwnerEnforced
)

var (
	ownerships          = []string{ownerEnforced, "BucketOwnerPreferred", "ObjectWriter"}
	errACLWithOwnership = s3err.New(http.StatusBadRequest, "InvalidBucketAclWithObjectOwnership",
		"Bucket cannot have ACLs set with ObjectOwnership's BucketOwnerEnforced setting")
)

type ownershipControls struct {
	Rules []string `xml:"Rule>ObjectOwnership"`
}

func (r *request) getOwnership() error {
	ownership, err := r.setting((*bucketRow).GetOwnership, "OwnershipControlsNotFoundError",
		"The bucket ownership controls were not found.")
	if err != nil {
		return err
	}
	return r.reply(rootOwnership, ownershipControls{[]string{ownership}})
}

func (r *request) putOwnership() error {
	var in ownershipControls
	if r.decode(rootOwnership, &in) != nil || len(in.Rules) != 1 || !slices.Contains(ownerships, in.Rules[0]) {
		return s3err.MalformedXML
	}
	return r.setOwnership(in.Rules[0])
}

func (r *request) deleteOwnership() error { return r.noContent(r.setOwnership("")) }

func (r *request) setOwnership(ownership string) error {
	enforced := ownership == ownerEnforced
	return r.changeSettings(func(b *bucketRow) {
		b.Ownership = ownership
		b.OwnershipByAdmin = enforced && (b.OwnershipByAdmin || r.isAdmin())
	}, func(b *record) error {
		if enforced && b.row.GetPublicRead() {
			return errACLWithOwnership
		}
		return r.mayLift(b.row.GetOwnershipByAdmin() && !enforced, "object ownership")
	})
}

// corsRules returns the CORS rules of the bucket, or nil. A request that was not authenticated gets the rules in the
// tenant of the key that it claims. They only choose headers of the response.
func (r *request) corsRules() (*cors.Config, error) {
	if r.Tenant == "" && model.IsBucketName(r.bucket) {
		claimed, _ := r.identify(signature.ClaimedKey(&r.wire), signature.ClaimedToken(&r.wire)) // an error: no tenant
		r.Tenant = claimed.Tenant
	}
	if r.Tenant == "" {
		return nil, nil
	}
	b, err := r.recordOf(r.bucket)
	if b == nil {
		return nil, err
	}
	return b.cors, nil
}

func (r *request) preflight() error {
	rules, err := r.corsRules()
	if err != nil {
		return err
	}
	return rules.Preflight(&r.http.Request.Header, &r.http.Response.Header)
}

// addCORSHeaders lets a page read the response, also an error. If the rules cannot be read, the page cannot.
func (r *request) addCORSHeaders() {
	rules, _ := r.corsRules()
	rules.Apply(string(r.http.Request.Header.Peek("Origin")), r.method, &r.http.Response.Header)
}

func (r *request) getCORS() error {
	text, err := r.setting((*bucketRow).GetCors, "NoSuchCORSConfiguration", "The CORS configuration does not exist")
	if err != nil {
		return err
	}
	rules, err := cors.Parse([]byte(text))
	if err != nil {
		return err
	}
	return r.replyRaw("application/xml", rules.XML())
}

func (r *request) putCORS() error {
	rules, err := cors.Parse(r.document)
	if err != nil {
		return err
	}
	return r.changeSettings(func(b *bucketRow) { b.Cors = string(rules.XML()) }, nil)
}

// encodingRule returns the encoding rule that applies to a path, or nil.
func (r *request) encodingRule(path string) (*messages.EncodingRule, error) {
	rules, err := r.Store.EncodingRules(r.ctx, r.Tenant)
	return encoding.For(rules, path), err
}

// getEncryption shows the rule that applies to the bucket's directory, however it was set.
func (r *request) getEncryption() error {
	rule, err := r.encodingRule("/" + r.bucket + "/")
	if err != nil {
		return err
	}
	if !rule.GetEncrypt() {
		return r.errNotConfigured("ServerSideEncryptionConfigurationNotFoundError",
			"The server side encryption configuration was not found")
	}
	return r.reply(sse.Root, sse.ConfigurationOf(rule.KeyName))
}

func (r *request) putEncryption() error {
	var in sse.Configuration
	if err := r.decode(sse.Root, &in); err != nil {
		return err
	}
	keyName, err := in.KeyName()
	if err != nil {
		return err
	}
	if _, err := r.readRecord(r.bucket); err != nil { // a cached record may be that of a deleted bucket
		return err
	}
	rules, err := r.Store.EncodingRules(r.ctx, r.Tenant)
	if err != nil {
		return err
	}
	// The rule with the longest prefix applies, so a rule within the bucket would override the new default.
	for _, rule := range rules {
		if rest, within := strings.CutPrefix(rule.Prefix, "/"+r.bucket+"/"); within && rest != "" && !rule.Encrypt {
			return s3err.InvalidRequest("the encoding rule of %s would leave its objects unencrypted; "+
				"first add --encrypt to it with 'tiercel storage encoding set'", rule.Prefix)
		}
	}
	return r.setEncryption(true, keyName)
}

func (r *request) deleteEncryption() error { return r.noContent(r.setEncryption(false, "")) }

// setEncryption changes the encryption in the bucket's encoding rule. Without encrypt, the next shorter rule decides.
func (r *request) setEncryption(encrypt bool, keyName string) error {
	set := &messages.SetEncoding{
		Tenant: r.Tenant, OnlyEncryption: true, ByAdmin: r.isAdmin(),
		Rule: &messages.EncodingRule{Prefix: "/" + r.bucket + "/", Encrypt: encrypt, KeyName: keyName},
	}
	if !r.isAdmin() {
		rules, err := r.Store.EncodingRules(r.ctx, r.Tenant)
		if err != nil {
			return err
		}
		// Others must not weaken the encryption that an admin's rule requires.
		if err := encoding.CheckWriter(rules, set); err != nil {
			return err
		}
	}
	_, err := r.Store.SetEncoding(r.ctx, set)
	return err
}

// forgetEncryption removes the rule of a deleted bucket if PutBucketEncryption has created it. An operator's rule is
// about the directory, and also applies to the next bucket of that name.
func (r *request) forgetEncryption() error {
	rule, err := r.encodingRule("/" + r.bucket + "/")
	if err != nil || !rule.GetInherits() {
		return err
	}
	return r.setEncryption(false, "")
}
