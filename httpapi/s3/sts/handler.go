package sts

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/access"
	"tiercel/cluster/access/policy"
	"tiercel/cluster/model"
	"tiercel/httpapi/pipeline"
	"tiercel/httpapi/s3/s3err"
	"tiercel/httpapi/s3/signature"
)

// Handler answers the requests of STS.
type Handler struct {
	sessions *Sessions
	actions  policy.Vocabulary
}

// NewHandler returns a handler. actions are those that the policy of a session may deny.
func NewHandler(sessions *Sessions, actions policy.Vocabulary) *Handler {
	return &Handler{sessions, actions}
}

// Matches reports whether a request on the S3 port is for STS: a POST that names no bucket, with its parameters in the
// query or in a URL-encoded body. An S3 form upload always names a bucket.
func Matches(r *signature.Request) bool {
	if r.Method != http.MethodPost || r.Path != "/" || r.HostBucket != "" {
		return false
	}
	for _, p := range r.Query {
		if p.Name == "Action" {
			return true
		}
	}
	return strings.HasPrefix(strings.ToLower(string(r.Header.ContentType())), "application/x-www-form-urlencoded")
}

// Outcome describes an answered request for the audit log. It holds no secret.
type Outcome struct {
	Action          string           // empty if it is unknown
	Who             *model.Principal // nil unless the sender was authenticated
	Session, Policy string           // of a new session; Session is empty if there is none
	Sent            *s3err.Error     // nil after a success
	Cause           error            // of Sent
}

type call struct {
	*Handler
	Outcome
	wire   *signature.Request
	front  pipeline.Request
	now    time.Time
	body   []byte
	params url.Values
}

// Serve answers a request for which Matches is true.
func (h *Handler) Serve(wire *signature.Request, front pipeline.Request, response *fasthttp.Response) Outcome {
	c := &call{Handler: h, wire: wire, front: front}
	out, err := c.run()
	if err != nil {
		c.Sent = errorOf(err)
		c.Cause = err
	}
	c.respond(response, out)
	return c.Outcome
}

func (c *call) run() (*result, error) {
	if err := c.read(); err != nil {
		return nil, err
	}
	c.now = time.Now() // after the body, which a client can delay
	// AssumeRoleWithWebIdentity is not signed: its JWT is the credential.
	authenticate := c.bySignature
	if c.Action == assumeWebIdentity {
		authenticate = c.byWebIdentity
	}
	// longest is the session with the most rights and the latest expiry that the sender may get. The request can only
	// narrow it.
	longest, err := authenticate()
	if err != nil {
		return nil, err
	}
	tenant := cmp.Or(c.Who.Tenant, model.DefaultTenant)
	// The request is admitted only now, because its tenant is not known before it is authenticated.
	if err := c.front.Admit(pipeline.Caller{Who: c.Who, Tenant: tenant}); err != nil {
		return nil, err
	}
	if c.Action == getCallerIdentity {
		return &result{Account: tenant, ARN: access.ARN(c.Who), UserID: userID(c.Who)}, nil
	}
	return c.start(longest)
}

// bySignature sets c.Who, and returns the longest session that the signing key or session can start.
func (c *call) bySignature() (longest access.STSSession, err error) {
	var who *model.Principal
	// The lookup sets who and longest before the signature is compared. They count only if VerifySTS succeeds.
	err = signature.VerifySTS(c.wire, c.body, c.now, func(key, token string, now time.Time) (secret string, err error) {
		if token == "" {
			if secret, who, err = c.sessions.Keys(key, now); err == nil {
				longest = access.SessionOfKey(key, secret, who, now)
			}
			return secret, err
		}
		// A session starts another one, which has the same origin and ends no later.
		var parent *Opened
		if parent, who, err = c.sessions.Resolve(key, token, now); err == nil {
			longest = parent.STSSession
		}
		return longest.Secret, err
	})
	if err != nil {
		return longest, err
	}
	return longest, c.chooseRole(*who)
}

// byWebIdentity is bySignature for an identity token.
func (c *call) byWebIdentity() (none access.STSSession, _ error) {
	const rejected = "InvalidIdentityToken"
	jwt := strings.TrimSpace(c.params.Get("WebIdentityToken")) // SDKs send the line break at the end of the file
	switch {
	case jwt == "":
		return none, invalid("WebIdentityToken is missing")
	case c.sessions.WebIdentity == nil:
		return none, s3err.New(http.StatusBadRequest, rejected,
			"this node has no authentication and trusts no issuer; use the access key %s", access.DefaultKeys[0])
	}
	mapped, err := c.sessions.WebIdentity(jwt, c.now)
	switch {
	case errors.Is(err, access.ErrJWTExpired):
		return none, s3err.New(http.StatusBadRequest, "ExpiredTokenException", "%s", s3err.From(err).Message)
	case errors.Is(err, access.ErrUnmapped):
		return none, s3err.Denied("%s", s3err.From(err).Message)
	case model.CodeOf(err) == model.CodeUnauthenticated:
		return none, s3err.New(http.StatusBadRequest, rejected, "%s", s3err.From(err).Message)
	case err != nil:
		return none, err
	}
	if err := c.chooseRole(mapped...); err != nil {
		return none, err
	}
	return access.SessionOfIssuer(c.Who, c.now), nil
}

// chooseRole sets c.Who to the principal that RoleArn names. A denial is attributed to the first.
func (c *call) chooseRole(among ...model.Principal) (err error) {
	if c.Who, err = access.ChooseRole(c.params.Get("RoleArn"), among); err != nil && len(among) > 0 {
		c.Who = &among[0]
	}
	return err
}

func (c *call) start(longest access.STSSession) (*result, error) {
	s, err := c.narrow(longest)
	if err != nil {
		return nil, err
	}
	token, who, err := c.sessions.issue(c.front.Context(), &s, c.now)
	if err != nil {
		return nil, err
	}
	expires := who.Expires.UTC().Format(time.RFC3339)
	c.Session = fmt.Sprintf("access_key=%s expires=%s name=%s", s.Access, expires, c.params.Get("RoleSessionName"))
	c.Policy = s.Policy
	// The audit record gets the subject of the new session. Set it in a copy of the principal.
	c.Who = new(*c.Who)
	c.Who.Subject = s.Subject
	out := &result{
		Credentials:     &credentials{s.Access, s.Secret, token, expires},
		AssumedRoleUser: &roleUser{access.ARN(who), userID(who)},
	}
	if c.Action == assumeWebIdentity {
		out.Subject = who.Subject
		out.Provider = who.Credential
	}
	return out, nil
}

func userID(who *model.Principal) string {
	if who.Subject == "" {
		return who.Name
	}
	return who.Name + ":" + who.Subject
}
