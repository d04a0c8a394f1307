package sts

import (
	"bytes"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/access/policy"
	"tiercel/httpapi/s3/s3err"
)

// maxBodyBytes is close to the limit on headers, so a body needs no reservation of memory.
const (
	maxBodyBytes = 32 << 10
	maxParams    = 128
)

const (
	assumeRole        = "AssumeRole"
	assumeWebIdentity = "AssumeRoleWithWebIdentity"
	getCallerIdentity = "GetCallerIdentity"
)

// parameters lists what each action accepts. Any other parameter is rejected, because it might be meant to narrow the
// session. ExternalId and MinIO's two further tokens are ignored.
var parameters = map[string][]string{
	assumeRole: {"RoleArn", "RoleSessionName", "DurationSeconds", "Policy", "ExternalId"},
	assumeWebIdentity: {
		"RoleArn", "RoleSessionName", "DurationSeconds", "Policy", "WebIdentityToken",
		"WebIdentityAccessToken", "WebIdentityRefreshToken",
	},
	getCallerIdentity: {},
}

// Actions returns the names of all actions, sorted.
func Actions() []string { return slices.Sorted(maps.Keys(parameters)) }

var sessionName = regexp.MustCompile(`^[\w+=,.@-]{0,64}$`)

func invalid(format string, args ...any) error {
	return s3err.New(http.StatusBadRequest, "ValidationError", format, args...)
}

// read collects the parameters of the body and the query. It ignores Content-Type, which need not be signed.
func (c *call) read() (err error) {
	if c.body, err = io.ReadAll(io.LimitReader(c.front.Body(), maxBodyBytes+1)); err != nil {
		return err
	}
	if len(c.body) > maxBodyBytes || bytes.Count(c.body, []byte("&")) >= maxParams {
		return invalid("the body may have at most %d bytes and %d parameters", maxBodyBytes, maxParams)
	}
	if c.params, err = url.ParseQuery(string(c.body)); err != nil {
		return s3err.New(http.StatusBadRequest, "MalformedQueryString", "the body is not a URL-encoded form")
	}
	for _, p := range c.wire.Query {
		c.params.Add(p.Name, p.Value)
	}
	accepted, known := parameters[c.params.Get("Action")]
	if !known {
		return s3err.New(http.StatusBadRequest, "InvalidAction", "Action must be %s, %s or %s",
			assumeRole, assumeWebIdentity, getCallerIdentity)
	}
	c.Action = c.params.Get("Action")
	for name, values := range c.params {
		switch {
		case len(values) > 1:
			return invalid("the parameter %.64q is given twice", name)
		case name == "Action" || name == "Version" || slices.Contains(accepted, name):
		case values[0] != "": // SDKs send an empty list as an empty value
			return invalid("the parameter %.64q is not supported; to narrow a session, use Policy", name)
		}
	}
	return nil
}

// narrow applies the name, the duration and the policy of the request to the longest session of its sender.
func (c *call) narrow(from access.STSSession) (access.STSSession, error) {
	name := c.params.Get("RoleSessionName")
	duration := access.DefaultSession
	if !sessionName.MatchString(name) {
		return from, invalid("RoleSessionName may have at most 64 letters, digits and characters of _+=,.@-")
	}
	if c.params.Has("DurationSeconds") {
		seconds, err := strconv.ParseInt(c.params.Get("DurationSeconds"), 10, 32)
		duration = time.Duration(seconds) * time.Second
		if err != nil || duration < access.MinSession || duration > access.MaxSession {
			return from, invalid("DurationSeconds must be between %.0f and %.0f",
				access.MinSession.Seconds(), access.MaxSession.Seconds())
		}
	}
	text, err := c.policy()
	if err != nil {
		return from, err
	}
	return from.Narrow(name, text, c.now.Add(duration))
}

// policy returns the compacted policy, or "" without the parameter. An empty one is an error: scripts send it for an
// unset variable.
func (c *call) policy() (string, error) {
	if !c.params.Has("Policy") {
		return "", nil
	}
	const malformed = "MalformedPolicyDocument"
	var text bytes.Buffer
	if err := json.Compact(&text, []byte(c.params.Get("Policy"))); err != nil {
		return "", s3err.New(http.StatusBadRequest, malformed, "Policy is not valid JSON: %v", err)
	}
	if text.Len() > access.MaxSessionPolicyBytes {
		return "", s3err.New(http.StatusBadRequest, "PackedPolicyTooLarge",
			"Policy has %d bytes without white space; the limit is %d", text.Len(), access.MaxSessionPolicyBytes)
	}
	p, err := policy.ParseSession(text.String())
	if err == nil {
		err = p.Check(c.actions)
	}
	if err != nil {
		return "", s3err.New(http.StatusBadRequest, malformed, "%s", s3err.From(err).Message)
	}
	return text.String(), nil
}
