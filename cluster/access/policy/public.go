package policy

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
)

// The ids of the two statements that SetPublicPrefix maintains.
const filesID, listingsID = "TiercelPublicFiles", "TiercelPublicListings"

// OpeningRepositories returns a copy of p whose Allows for everybody also apply to the hub and the registry.
func (p *Policy) OpeningRepositories() *Policy {
	next := *p
	next.opensRepositories = true
	return &next
}

// OpensRepositories reports whether p is a result of OpeningRepositories.
func (p *Policy) OpensRepositories() bool { return p.opensRepositories }

// SetPublicPrefix adds the keys with a prefix to those on which a stored policy allows everybody some actions, or
// removes them. The prefix must have no wildcard. An empty text is a policy without statements, in both directions.
func SetPublicPrefix(text, bucket, prefix string, public bool, onObjects, onBucket []string) (string, error) {
	document := struct {
		Version   string `json:",omitempty"`
		ID        string `json:"Id,omitempty"`
		Statement list[json.RawMessage]
	}{Version: "2012-10-17"}
	if text != "" {
		if err := decodeStrictly([]byte(text), &document); err != nil {
			return "", err
		}
	}
	others, patterns, err := splitPublic(document.Statement, bucket, onObjects, onBucket)
	if err != nil {
		return "", err
	}
	if slices.Contains(patterns, prefix+"*") == public {
		return text, nil
	}
	if public {
		patterns = append(patterns, prefix+"*")
	} else {
		patterns = slices.DeleteFunc(patterns, func(pattern string) bool { return pattern == prefix+"*" })
	}
	own, err := publicStatements(bucket, patterns, onObjects, onBucket)
	if document.Statement = append(others, own...); err != nil || len(document.Statement) == 0 {
		return "", err
	}
	next, err := json.Marshal(document)
	return string(next), err
}

// splitPublic returns the statements that SetPublicPrefix has not written, and the patterns of keys in the others.
func splitPublic(
	all []json.RawMessage, bucket string, onObjects, onBucket []string,
) (others []json.RawMessage, patterns []string, _ error) {
	var own []statementJSON
	for _, raw := range all {
		var s statementJSON
		if err := decodeStrictly(raw, &s); err != nil {
			return nil, nil, err
		}
		if s.Sid != filesID && s.Sid != listingsID {
			others = append(others, raw)
			continue
		}
		own = append(own, s)
		if s.Sid == filesID {
			for _, resource := range s.Resource {
				patterns = append(patterns, strings.TrimPrefix(resource, ARNPrefix+bucket+"/"))
			}
		}
	}
	// Writing the statements again would undo an edit, such as a condition on the client's address.
	written, err := publicStatements(bucket, patterns, onObjects, onBucket)
	if err == nil && !slices.EqualFunc(own, written, sameStatement) {
		err = malformed("the statements %s and %s of the bucket's policy have been edited; give them other ids",
			filesID, listingsID)
	}
	return others, patterns, err
}

func sameStatement(s statementJSON, raw json.RawMessage) bool {
	var other statementJSON
	return decodeStrictly(raw, &other) == nil && reflect.DeepEqual(s, other)
}

// publicStatements returns the two statements for some patterns of keys, or none without patterns.
func publicStatements(bucket string, patterns, onObjects, onBucket []string) (all []json.RawMessage, _ error) {
	if len(patterns) == 0 {
		return nil, nil
	}
	var resources []string
	for _, pattern := range patterns {
		resources = append(resources, ARNPrefix+bucket+"/"+pattern)
	}
	for _, statement := range []map[string]any{
		{"Sid": filesID, "Action": onObjects, "Resource": resources},
		{"Sid": listingsID, "Action": onBucket, "Resource": ARNPrefix + bucket,
			"Condition": map[string]any{"StringLike": map[string]any{"s3:prefix": patterns}}},
	} {
		statement["Effect"] = Allow
		statement["Principal"] = everybody
		raw, err := json.Marshal(statement)
		if err != nil {
			return nil, err
		}
		all = append(all, raw)
	}
	return all, nil
}
