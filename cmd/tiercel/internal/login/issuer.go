package login

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

// Issuer is an issuer with which one sign-in can be made.
type Issuer struct {
	login  Login
	config *oauth2.Config
}

// Discover reads an issuer's endpoints. It adds the scopes openid and, if the issuer supports it, offline_access.
func Discover(ctx context.Context, issuerURL, ca, clientID string, scopes []string) (*Issuer, error) {
	var more struct {
		Revocation string   `json:"revocation_endpoint"`
		Scopes     []string `json:"scopes_supported"`
	}
	provider, err := oidc.NewProvider(oidc.ClientContext(ctx, newClient(ca)), issuerURL)
	if err == nil {
		err = provider.Claims(&more)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read the issuer's configuration: %.500s", err.Error())
	}
	at := provider.Endpoint()
	i := &Issuer{login: Login{
		ID: rand.Text(), Issuer: issuerURL, ClientID: clientID, CA: ca, TokenURL: at.TokenURL,
		RevocationURL: more.Revocation,
	}}
	scopes = append([]string{oidc.ScopeOpenID}, scopes...)
	if slices.Contains(more.Scopes, oidc.ScopeOfflineAccess) {
		scopes = append(scopes, oidc.ScopeOfflineAccess)
	}
	slices.Sort(scopes)
	i.config = i.login.config()
	i.config.Scopes = slices.Compact(scopes)
	i.config.Endpoint.AuthURL = at.AuthURL
	i.config.Endpoint.DeviceAuthURL = at.DeviceAuthURL
	return i, nil
}

// HasDeviceFlow reports whether the issuer supports WithDevice.
func (i *Issuer) HasDeviceFlow() bool { return i.config.Endpoint.DeviceAuthURL != "" }

// WithDevice runs the device flow (RFC 8628). show tells the user to open a page and to enter a code there.
func (i *Issuer) WithDevice(ctx context.Context, show func(page, code string)) (*Login, error) {
	ctx = oidc.ClientContext(ctx, newClient(i.login.CA))
	verifier := oauth2.GenerateVerifier() // an issuer that requires PKCE of a client may do so in this flow, too
	device, err := i.config.DeviceAuth(ctx, oauth2.S256ChallengeOption(verifier))
	if err != nil {
		return nil, fmt.Errorf("cannot start the device flow: %w; try --device=false", explain(err))
	}
	page := cmp.Or(device.VerificationURIComplete, device.VerificationURI)
	// The issuer chooses this page, and the user is asked to open it.
	if err := checkURL(page); err != nil {
		return nil, err
	}
	show(page, device.UserCode)
	device.Interval = min(max(device.Interval, 0), 60) // seconds; a negative ticker would panic
	response, err := i.config.DeviceAccessToken(ctx, device, oauth2.VerifierOption(verifier))
	if err != nil {
		return nil, explain(err)
	}
	// The device flow has no nonce.
	return &i.login, i.login.accept(ctx, response, "", time.Now())
}

// WithBrowser runs the authorization code flow with PKCE and a loopback redirect (RFC 8252). Port 0 is any free port.
// open sends the user to a page.
func (i *Issuer) WithBrowser(ctx context.Context, port uint16, open func(page string)) (*Login, error) {
	if err := checkURL(i.config.Endpoint.AuthURL); err != nil {
		return nil, err
	}
	listener, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
	if err != nil {
		return nil, fmt.Errorf("%w; choose another --port, or use --device", err)
	}
	state := rand.Text()
	nonce := rand.Text()
	verifier := oauth2.GenerateVerifier()
	redirects := make(chan url.Values, 1)
	server := &http.Server{Handler: callback(state, redirects), ReadTimeout: requestTimeout, MaxHeaderBytes: 64 << 10}
	go func() { _ = server.Serve(listener) }() // it ends with Close
	defer server.Close()

	i.config.RedirectURL = "http://" + listener.Addr().String() + "/callback"
	options := []oauth2.AuthCodeOption{oauth2.S256ChallengeOption(verifier), oidc.Nonce(nonce)}
	if slices.Contains(i.config.Scopes, oidc.ScopeOfflineAccess) {
		options = append(options, oauth2.ApprovalForce) // OpenID Connect Core, section 11
	}
	open(i.config.AuthCodeURL(state, options...))
	var query url.Values
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case query = <-redirects:
	}
	switch {
	case query.Has("iss") && query.Get("iss") != i.login.Issuer: // RFC 9207
		return nil, fmt.Errorf("the response is from another issuer, %.200q", query.Get("iss"))
	case query.Has("error"):
		return nil, rejection(query.Get("error"), query.Get("error_description"))
	}
	ctx = oidc.ClientContext(ctx, newClient(i.login.CA))
	response, err := i.config.Exchange(ctx, query.Get("code"), oauth2.VerifierOption(verifier))
	if err != nil {
		return nil, explain(err)
	}
	return &i.login, i.login.accept(ctx, response, nonce, time.Now())
}

// callback delivers the query of a redirect with the right state. Other requests cannot end the sign-in.
func callback(state string, redirects chan<- url.Values) http.HandlerFunc {
	const page = "You can close this tab. The terminal shows the result of 'tiercel login'.\n"
	return func(w http.ResponseWriter, r *http.Request) {
		query := r.URL.Query()
		if subtle.ConstantTimeCompare([]byte(query.Get("state")), []byte(state)) != 1 {
			http.Error(w, "This is not the sign-in that 'tiercel login' is waiting for.", http.StatusBadRequest)
			return
		}
		// The page must be complete before the server closes.
		w.Header().Set("Content-Length", fmt.Sprint(len(page)))
		fmt.Fprint(w, page)
		_ = http.NewResponseController(w).Flush()
		select {
		// Only the first redirect counts. A repeated one, as from a reload of the page, must not block.
		case redirects <- query:
		default:
		}
	}
}
