package s3

import (
	"encoding/xml"
	"net/http"
	"slices"

	"tiercel/cluster/model"
	"tiercel/httpapi/s3/policy"
	"tiercel/httpapi/s3/s3err"
)

// This file has the settings that control public access to a bucket: policy, public access block and ownership.

func (r *request) getPolicy() error {
	text, err := r.setting(metaPolicy, "NoSuchBucketPolicy", "The bucket policy does not exist.")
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
	values := map[model.SystemKey]string{metaPolicy: string(r.document), metaAdminPolicy: ""}
	if r.isAdmin() {
		values[metaAdminPolicy] = "yes"
	} else if p.AllowsByName("s3:" + bypassGovernance) {
		return s3err.Denied("only an admin key can store a policy that allows s3:%s", bypassGovernance)
	}
	return r.noContent(r.setSettings(values, func(b *record) error {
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
		b.policy != nil && b.policy.Public() || b.honorsACLs() && b.setting(metaACL) == publicRead,
	})
}

const rootPublicBlock = "PublicAccessBlockConfiguration"

type publicAccessBlock struct {
	BlockPublicAcls, IgnorePublicAcls, BlockPublicPolicy, RestrictPublicBuckets bool
}

func (r *request) getPublicAccessBlock() error {
	text, err := r.setting(metaPublicBlock, "NoSuchPublicAccessBlockConfiguration",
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
	return r.setSetting(metaPublicBlock, string(text[len(xml.Header):]), nil)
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
	ownership, err := r.setting(metaOwnership, "OwnershipControlsNotFoundError",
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
	return r.setSetting(metaOwnership, in.Rules[0], func(b *record) error {
		if in.Rules[0] == ownerEnforced && b.setting(metaACL) != "" {
			return errACLWithOwnership
		}
		return nil
	})
}
