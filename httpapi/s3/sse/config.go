package sse

import (
	"slices"

	"tiercel/httpapi/s3/s3err"
)

// Root names the XML document of a Configuration.
const Root = "ServerSideEncryptionConfiguration"

// Configuration is the default encryption of a bucket.
type Configuration struct{ Rule []rule }

type rule struct {
	Algorithm string `xml:"ApplyServerSideEncryptionByDefault>SSEAlgorithm"`
	KeyName   string `xml:"ApplyServerSideEncryptionByDefault>KMSMasterKeyID,omitempty"`
	// BucketKeyEnabled saves calls to a key service in S3. Requests make none here, so it is ignored.
	BucketKeyEnabled       bool
	BlockedEncryptionTypes *struct{ EncryptionType []string }
}

// ConfigurationOf returns the configuration with a key. "" is the default key.
func ConfigurationOf(keyName string) Configuration {
	if keyName == "" {
		return Configuration{[]rule{{Algorithm: aes256}}}
	}
	return Configuration{[]rule{{Algorithm: kms, KeyName: keyName}}}
}

// KeyName is the inverse of ConfigurationOf. It rejects a configuration that would not be enforced.
func (c Configuration) KeyName() (string, error) {
	if len(c.Rule) != 1 {
		return "", s3err.MalformedXML
	}
	r := c.Rule[0]
	if b := r.BlockedEncryptionTypes; b != nil &&
		slices.ContainsFunc(b.EncryptionType, func(kind string) bool { return kind != "NONE" }) {
		return "", s3err.Unsupported("BlockedEncryptionTypes is not supported; use a policy with a condition on "+
			"s3:%salgorithm", customerPrefix)
	}
	e, err := serverKey(r.Algorithm, r.KeyName)
	return e.KeyName, err
}
