package policy

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// Condition keys, in lower case.
const (
	KeySourceIP          = "aws:sourceip"
	KeySecureTransport   = "aws:securetransport" // "true" or "false"
	KeyReferer           = "aws:referer"
	KeyUserAgent         = "aws:useragent"
	KeyPrefix            = "s3:prefix"
	KeyDelimiter         = "s3:delimiter"
	KeyMaxKeys           = "s3:max-keys"
	KeyACL               = "s3:x-amz-acl"
	KeyCopySource        = "s3:x-amz-copy-source"
	KeyMetadataDirective = "s3:x-amz-metadata-directive"
	KeyStorageClass      = "s3:x-amz-storage-class"
	KeyEncryption        = "s3:x-amz-server-side-encryption"
	KeyEncryptionKey     = KeyEncryption + "-aws-kms-key-id"
	KeyCustomerAlgorithm = KeyEncryption + "-customer-algorithm"
	KeyVersionID         = "s3:versionid"
	KeyExistingTag       = "s3:existingobjecttag/" // followed by the name of a tag, in its own case
	KeyRequestTag        = "s3:requestobjecttag/"  // likewise
)

var (
	listActions = compileActions("s3:ListBucket", "s3:ListBucketVersions")
	putActions  = compileActions("s3:PutObject")
)

// keys has, for each supported key, the actions whose requests can have it; nil means all.
var keys = map[string][]pattern{
	KeySourceIP: nil, KeySecureTransport: nil, KeyReferer: nil, KeyUserAgent: nil,
	KeyPrefix: listActions, KeyDelimiter: listActions, KeyMaxKeys: listActions,
	KeyCopySource: putActions, KeyMetadataDirective: putActions, KeyStorageClass: putActions,
	KeyEncryption: putActions, KeyEncryptionKey: putActions, KeyCustomerAlgorithm: putActions,
	KeyACL:         compileActions("s3:PutObject", "s3:Put*Acl", "s3:CreateBucket"),
	KeyVersionID:   compileActions("s3:*ObjectVersion*"),
	KeyExistingTag: compileActions("s3:GetObject*", "s3:PutObject*Acl", "s3:*Object*Tagging"),
	KeyRequestTag:  compileActions("s3:PutObject", "s3:PutObject*Tagging"),
}

// comparison reports whether a fact matches any value of a condition.
type comparison func(d *decision, fact string) truth

// operators are the supported operators, except Null and the forms with IfExists.
var operators = map[string]struct {
	compile func(values []string) comparison // returns nil if a value is invalid
	negated bool
	only    string // the one key that the operator applies to, if any
}{
	"StringEquals":              {compile: equalTo},
	"StringNotEquals":           {compile: equalTo, negated: true},
	"StringEqualsIgnoreCase":    {compile: foldsTo},
	"StringNotEqualsIgnoreCase": {compile: foldsTo, negated: true},
	"StringLike":                {compile: like},
	"StringNotLike":             {compile: like, negated: true},
	"NumericEquals":             {compile: numeric(0)},
	"NumericNotEquals":          {compile: numeric(0), negated: true},
	"NumericLessThan":           {compile: numeric(-1)},
	"NumericLessThanEquals":     {compile: numeric(-1, 0)},
	"NumericGreaterThan":        {compile: numeric(1)},
	"NumericGreaterThanEquals":  {compile: numeric(1, 0)},
	"IpAddress":                 {compile: inNetwork, only: KeySourceIP},
	"NotIpAddress":              {compile: inNetwork, only: KeySourceIP, negated: true},
	"Bool":                      {compile: boolean, only: KeySecureTransport},
}

// condition is one key under one operator.
type condition struct {
	key      string
	actions  []pattern // as in keys
	compare  comparison
	negated  bool
	ifAbsent bool // the result for a request that lacks the key
	passes   int
}

func (c *condition) holds(d *decision) truth {
	f := d.fact(c.key)
	switch {
	case !f.present:
		return truthOf(c.ifAbsent)
	case c.negated:
		// This swaps yes and no, and leaves unknown as it is.
		return -c.compare(d, f.value)
	}
	return c.compare(d, f.value)
}

func parseCondition(operator, key string, values []string) (condition, error) {
	name, ifExists := strings.CutSuffix(operator, "IfExists")
	op, known := operators[name]
	if !known && operator != "Null" {
		return condition{}, malformed("Invalid Condition type : %s", operator)
	}
	// Keys are not case-sensitive, but the name of a tag after the slash is.
	family, tag, isTag := strings.Cut(key, "/")
	if family = strings.ToLower(family); isTag {
		family += "/"
	}
	actions, known := keys[family]
	if !known || (isTag && tag == "") || strings.Contains(tag, "${") {
		return condition{}, malformed("Policy has an invalid condition key")
	}
	// As in AWS, a negated operator holds for a request that lacks the key.
	c := condition{key: family + tag, actions: actions, negated: op.negated, ifAbsent: op.negated || ifExists}
	switch {
	case c.key == KeySourceIP && inNetwork(values) == nil:
		return c, malformed("Invalid IP address in Conditions")
	// The second half rejects all operators on the source address except IpAddress and NotIpAddress.
	case op.only != "" && op.only != c.key, c.key == KeySourceIP && op.only == "":
		return c, malformed("The condition %s on %s is not supported", operator, key)
	case operator != "Null":
		c.compare = op.compile(values)
	// Null tests only the presence of the key: "true" holds if it is absent, and "false" if it is present.
	case boolean(values) != nil:
		c.ifAbsent = slices.Contains(values, "true")
		ifPresent := truthOf(slices.Contains(values, "false"))
		c.compare = func(*decision, string) truth { return ifPresent }
	}
	// compare is nil if the operator has rejected a value.
	if c.compare == nil || len(values) == 0 {
		return c, malformed("The condition %s on %s cannot have the values %q", operator, key, values)
	}
	if strings.HasSuffix(name, "Like") {
		c.passes = passesOf(compileAll(values))
	}
	return c, nil
}

func equalTo(values []string) comparison {
	return func(_ *decision, fact string) truth { return truthOf(slices.Contains(values, fact)) }
}

func foldsTo(values []string) comparison {
	return func(_ *decision, fact string) truth {
		return truthOf(slices.ContainsFunc(values, func(value string) bool { return strings.EqualFold(value, fact) }))
	}
}

func like(values []string) comparison {
	patterns := compileAll(values)
	return func(d *decision, fact string) truth { return d.matchAny(patterns, fact) }
}

func boolean(values []string) comparison {
	if slices.ContainsFunc(values, func(value string) bool { return value != "true" && value != "false" }) {
		return nil
	}
	return equalTo(values)
}

// numeric returns the operator that holds if comparing the fact with a value has one of the given results.
func numeric(results ...int) func(values []string) comparison {
	return func(values []string) comparison {
		return parsed(values, parseInteger, func(value, fact int64) bool {
			return slices.Contains(results, cmp.Compare(fact, value))
		})
	}
}

func inNetwork(values []string) comparison {
	return parsed(values, parseNetwork, func(value, fact netip.Prefix) bool { return value.Contains(fact.Addr()) })
}

// parsed returns a comparison of typed values. Its result for a fact that is not of the type is unknown.
func parsed[T any](texts []string, parse func(string) (T, bool), matches func(value, fact T) bool) comparison {
	values := make([]T, len(texts))
	for i, text := range texts {
		var valid bool
		if values[i], valid = parse(text); !valid {
			return nil
		}
	}
	return func(_ *decision, text string) truth {
		fact, valid := parse(text)
		if !valid {
			return unknown
		}
		return truthOf(slices.ContainsFunc(values, func(value T) bool { return matches(value, fact) }))
	}
}

func parseInteger(text string) (int64, bool) {
	const maxDigits = 20
	if len(text) > maxDigits {
		return 0, false
	}
	n, err := strconv.ParseInt(text, 10, 64)
	return n, err == nil
}

// parseNetwork reads an address or a CIDR block. It rejects the IPv4-mapped form, which netip never matches with an
// IPv4 address.
func parseNetwork(text string) (netip.Prefix, bool) {
	prefix, _ := netip.ParsePrefix(text) // invalid after an error
	if addr, err := netip.ParseAddr(text); err == nil {
		prefix = netip.PrefixFrom(addr, addr.BitLen())
	}
	return prefix, prefix.IsValid() && !prefix.Addr().Is4In6()
}
