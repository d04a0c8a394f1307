package signature

import (
	"slices"
	"time"

	"tiercel/httpapi/s3/s3err"
)

// VerifyForm checks the signature of the policy of an HTML form, whose field names are in lower case. It returns
// nil, nil for a form without credentials. The caller must then check the form against the policy.
func (v *Verifier) VerifyForm(fields map[string]string, now time.Time) (*Signed, error) {
	has := func(name string) bool { _, found := fields[name]; return found }
	v4 := []string{"x-amz-algorithm", "x-amz-credential", "x-amz-date", "x-amz-signature"}
	required := v4
	verify := v.verifyFormV4
	switch isV2 := has("awsaccesskeyid") || has("signature"); {
	case isV2 && (has("x-amz-credential") || has("x-amz-signature")):
		return nil, errTwoMechanisms
	case isV2:
		required = []string{"awsaccesskeyid", "signature"}
		verify = v.verifyFormV2
	// A form with a policy or with any one of these fields is not anonymous. If it lacks the others, it is rejected
	// below.
	case !has("policy") && !slices.ContainsFunc(v4, has):
		return nil, nil //nolint:nilnil // anonymous
	}
	for _, name := range append(required, "policy") {
		if !has(name) {
			return nil, s3err.InvalidArgument(name, "", "Bucket POST must contain a field named '%s'.  "+
				"If it is specified, please check the order of the fields.", name)
		}
	}
	return verify(fields, now)
}

func (v *Verifier) verifyFormV2(fields map[string]string, now time.Time) (*Signed, error) {
	access := fields["awsaccesskeyid"]
	policy := []byte(fields["policy"])
	signature := fields["signature"]
	secret, err := v.Secret(access, fields[tokenHeader], now)
	if err != nil {
		return nil, err
	}
	if !signsV2(secret, policy, signature) {
		return nil, mismatch(access, signature, policy)
	}
	return &Signed{AccessKey: access, Token: fields[tokenHeader]}, nil
}

func (v *Verifier) verifyFormV4(fields map[string]string, now time.Time) (*Signed, error) {
	if name := fields["x-amz-algorithm"]; name != algorithm {
		return nil, s3err.InvalidArgument("X-Amz-Algorithm", name, "Only AWS4-HMAC-SHA256 is supported")
	}
	at, valid := parseTimestamp(fields["x-amz-date"])
	if !valid {
		return nil, s3err.InvalidArgument("X-Amz-Date", fields["x-amz-date"],
			"X-Amz-Date must be formated via ISO8601 Long format")
	}
	// This limit applies in addition to the expiration in the policy, which the caller checks.
	if now.Sub(at) > maxLifetime {
		return nil, s3err.Denied("Invalid according to Policy: Policy expired.")
	}
	// A future date would extend that limit.
	if at.Sub(now) > maxSkew {
		return nil, s3err.Denied("Request is not valid yet").With("ServerTime", isoTime(now))
	}
	c, fault := parseCredential(fields["x-amz-credential"], "s3")
	if fault != "" {
		return nil, s3err.InvalidArgument("x-amz-credential", fields["x-amz-credential"], "%s", fault)
	}
	secret, err := v.Secret(c.access, fields[tokenHeader], now)
	if err != nil {
		return nil, err
	}
	policy := []byte(fields["policy"])
	signature := fields["x-amz-signature"]
	if !v.keys.get(secret, c.scope).signs(policy, signature) {
		return nil, mismatch(c.access, signature, policy)
	}
	return &Signed{AccessKey: c.access, Token: fields[tokenHeader]}, nil
}
