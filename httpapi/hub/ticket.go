package hub

import (
	"encoding/base64"
	"encoding/json"
	"strings"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/request"
	"tiercel/messages/decode"
)

// Clients send content without their token, so they get a ticket for it: their credentials, encrypted with the
// cluster's sealing key for one target. Every node can open it, and then authenticates the request as usual. A ticket
// therefore ends with its token, and has the rights that the token has at that moment.

const (
	ticketPrefix    = model.TokenPrefix + "ticket." // no token has a dot
	ticketParameter = request.SignatureParameter
	// ticketLifetime allows 100 GB at 1.5 Mbit/s: a client gets all URLs before it sends the first byte.
	ticketLifetime = 7 * 24 * time.Hour
)

type ticket struct {
	Authorization string `json:"a,omitempty"`
	Tenant        string `json:"t"`
	Expires       int64  `json:"e"` // Unix seconds
}

// ticketPurpose returns the text for which a ticket is sealed. It opens only for the same repository, resource and
// subject.
func (t target) ticketPurpose(resource, subject string) string {
	return strings.Join([]string{"hub ticket", t.directory(), resource, subject}, "\x00")
}

// sign returns the absolute URL …/REPO/RESOURCE/SUBJECT, and a ticket for it and all paths below it. The client sends
// the ticket as ticketParameter, or as its bearer token. The handler finds the subject in target.revision.
func (c call) sign(resource, subject string) (url, signature string, err error) {
	t := ticket{Tenant: c.Tenant(), Expires: c.Start.Add(ticketLifetime).Unix()}
	// Without authentication there is no secret, so the ticket is not encrypted.
	secured := c.Env.Config.Tokens != nil
	if secured {
		t.Authorization = string(c.Headers.Authorization)
	}
	text, err := json.Marshal(t)
	if err == nil && secured {
		text, err = c.Env.Config.Access.Seal(c.Context(), c.ticketPurpose(resource, subject), text)
	}
	return c.Origin() + c.apiURL() + resource + "/" + subject,
		ticketPrefix + base64.RawURLEncoding.EncodeToString(text), err
}

// Credentials is the request.Route.Credentials of a class. It replaces a ticket by the credentials in it.
func (class Class) Credentials(c *request.Call) error {
	if !class.signed {
		return nil
	}
	encoded, found := strings.CutPrefix(string(c.HTTP.QueryArgs().Peek(ticketParameter)), ticketPrefix)
	if !found {
		encoded, found = strings.CutPrefix(string(c.Headers.Authorization), "Bearer "+ticketPrefix)
	}
	at, err := parseTarget(string(c.Path))
	if !found || err != nil {
		return err
	}
	text, err := base64.RawURLEncoding.DecodeString(encoded)
	if err == nil && c.Env.Config.Tokens != nil {
		text, err = c.OpenSealed(at.ticketPurpose(at.resource, at.revision), text)
	}
	// This node cannot open tickets at the moment, which does not make this one invalid.
	if model.CodeOf(err) == model.CodeUnavailable {
		return err
	}
	var t ticket
	if err != nil || decode.Small.JSON(text, &t) != nil || c.Start.Unix() >= t.Expires {
		return model.Errorf(model.CodeUnauthenticated, "authenticate",
			"the upload URL is invalid or has expired; push again")
	}
	c.Headers.Authorization = []byte(t.Authorization)
	c.Headers.Tenant = []byte(t.Tenant)
	return nil
}
