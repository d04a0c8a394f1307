package s3

import (
	"encoding/xml"
	"net/http"
	"slices"

	"tiercel/httpapi/s3/policy"
	"tiercel/httpapi/s3/s3err"
)

// This file has the settings that control public access to a bucket: policy, public access block and ownership.

func (r *request) getPolicy() error {
	text, err := r.setting((*bucketRow).GetPolicy, "NoSuchBucketPolicy", "The bucket policy does not exist.")
	if err != nil {
		return err
	}
	return r.replyRaw("application/json", []byte(text))
}

func (r *request) putPolicy() error {
	p, err := policy.Parse(r.document, r.bucket)
	if err != nil {
		return err
	}
	err = p.Check(policy.Vocabulary{
		BucketActions: r.actions.bucket, ObjectActions: r.actions.object,
		IsKey: func(access string) bool {
			_, err := r.identify(access, r.Tenant)
			return access != "" && err == nil
		},
	})
	if err != nil {
		return err
	}
	if !r.isAdmin() && p.AllowsByName("s3:"+bypassGovernance) {
		return s3err.Denied("only an admin key can store a policy that allows s3:%s", bypassGovernance)
	}
	set := func(b *bucketRow) { b.Policy, b.PolicyByAdmin = string(r.document), r.isAdmin() }
	return r.noContent(r.changeSettings(set, func(b *record) error {
		if b.block.BlockPublicPolicy && p.Public() {
			return s3err.Denied("the public access block of this bucket has BlockPublicPolicy")
		}
		return nil
	}))
}

// getPolicyStatus reports whether the policy or the ACL of a bucket is public. It does not look at objects.
func (r *request) getPolicyStatus() error {
	b, err := r.readRecord(r.bucket)
	if err != nil {
		return err
	}
	return r.reply("PolicyStatus", struct{ IsPublic bool }{
		b.policy != nil && b.policy.Public() || b.honorsACLs() && b.row.GetPublicRead(),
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
	return r.changeSettings(func(b *bucketRow) { b.PublicAccessBlock = string(text[len(xml.Header):]) }, nil)
}

const (
	rootOwnership = "OwnershipControls"
	// ownerEnforced disables ACLs. The other two values do not differ here: the tenant owns every object.
	ownerEnforced = "BucketOwnerEnforced"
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
	return r.changeSettings(func(b *bucketRow) { b.Ownership = in.Rules[0] }, func(b *record) error {
		if in.Rules[0] == ownerEnforced && b.row.GetPublicRead() {
			return errACLWithOwnership
		}
		return nil
	})
}
