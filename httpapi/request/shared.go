package request

import (
	"encoding/base64"
	"encoding/json"
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/backend"
	"tiercel/messages/decode"
)

const (
	// SignatureParameter carries a share link or a ticket in a URL. The logs mask its value.
	SignatureParameter = "Signature"
	sharePurpose       = "share link"
)

// OpenSealed decrypts what a client has received from any node. It returns invalid_argument if that is not genuine.
func (c *Call) OpenSealed(purpose string, sealed []byte) ([]byte, error) {
	rows := c.Env.Config.Access
	if text, err := rows.Open(purpose, sealed); model.CodeOf(err) != model.CodeInvalidArgument {
		return text, err
	}
	if _, err := rows.TableSince(c.Start); err != nil { // another node may have just created the key
		return nil, err
	}
	return rows.Open(purpose, sealed)
}

// SignShareLink returns the SignatureParameter with which anybody can read a file as the caller, and its expiry. A
// wanted lifetime of 0 is the usual one.
func (c *Call) SignShareLink(path string, wanted time.Duration) (signature string, expires time.Time, err error) {
	cfg := &c.Env.Config
	link, err := c.newShareLink(wanted)
	if err != nil {
		return "", expires, err
	}
	link.Tenant = c.Tenant()
	link.Path = path
	text, err := json.Marshal(link)
	if err == nil && cfg.Tokens != nil { // without authentication, everybody may read the file anyway
		text, err = cfg.Access.Seal(c.Context(), sharePurpose, text)
	}
	return base64.RawURLEncoding.EncodeToString(text), time.UnixMilli(link.Expires), err
}

func (c *Call) newShareLink(wanted time.Duration) (link access.ShareLink, err error) {
	rows := c.Env.Config.Access
	if rows == nil {
		return link, NoRoute(c)
	}
	table, err := rows.Table(c.Start)
	if err != nil {
		return link, err
	}
	bearer, _ := c.bearer()
	return access.NewShareLink(table, c.Who, bearer, wanted, c.Start)
}

// MayShare reports whether the caller can create share links for the files that they may read.
func (c *Call) MayShare() bool {
	_, err := c.newShareLink(0)
	return err == nil
}

// authorizeShared is authorize for a route with Need.Shared. Anybody may have the link, so a refusal gives no reason.
func (c *Call) authorizeShared() error {
	link, err := c.openShareLink()
	who := &model.Anonymous
	if rows := c.Env.Config.Access; err == nil && c.Env.Config.Tokens != nil {
		who, err = creatorOf(link, rows, c.Start)
		c.recheck = func(now time.Time) error {
			current, err := creatorOf(link, rows, now)
			if err != nil {
				return err
			}
			return access.Retains(current, who)
		}
	}
	if err == nil {
		c.Who = who
		c.Shared = link
		c.Headers.Tenant = []byte(link.Tenant)
		var decision access.Decision
		// The visitor acts as the link's creator, who must still have the right to read the file now.
		if _, decision, err = c.Decide(access.Read, access.File, link.Path); decision.Allowed {
			return nil
		}
	}
	// These three codes mean a malformed, forged, expired or revoked link, and get the same response as a denial. Any
	// other error is the node's, and the client may retry.
	if code := model.CodeOf(err); err != nil && code != model.CodeUnauthenticated &&
		code != model.CodeInvalidArgument && code != model.CodeNotFound {
		return err // the link may be valid
	}
	return c.Refuse(model.Errorf(model.CodeNotFound, "open a share link",
		"this link is incomplete, has expired or was revoked; ask for a new one"), "not_found")
}

// openShareLink decodes the link in the request's URL. It uses NoRoute only for its code, not_found: authorizeShared
// replaces the message.
func (c *Call) openShareLink() (*access.ShareLink, error) {
	cfg := &c.Env.Config
	link := new(access.ShareLink)
	text, err := base64.RawURLEncoding.DecodeString(string(c.HTTP.QueryArgs().Peek(SignatureParameter)))
	// With authentication, a link must be sealed, and a node without the access table cannot open one.
	if err != nil || len(text) == 0 || (cfg.Tokens != nil && cfg.Access == nil) {
		return nil, NoRoute(c)
	}
	if cfg.Tokens != nil {
		if text, err = c.OpenSealed(sharePurpose, text); err != nil {
			return nil, err
		}
	}
	if decode.Small.JSON(text, link) != nil || c.Start.UnixMilli() >= link.Expires {
		return nil, NoRoute(c)
	}
	if err := model.CheckTenant(link.Tenant); err != nil {
		return link, err
	}
	return link, model.CheckStoredPath(link.Path)
}

// creatorOf returns the principal of a link. Before it rejects one, it tries again with a fresh access table, because
// the node's copy may not have the credential yet with which another node has just created the link.
func creatorOf(link *access.ShareLink, rows backend.Access, now time.Time) (who *model.Principal, err error) {
	for _, read := range [...]func(time.Time) (*access.Table, error){rows.Table, rows.TableSince} {
		var table *access.Table
		if table, err = read(now); err != nil {
			return nil, err
		}
		if who, err = link.Principal(table, rows.Token, now); model.CodeOf(err) != model.CodeUnauthenticated {
			break
		}
	}
	return who, err
}
