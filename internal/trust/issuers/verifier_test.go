package issuers

import (
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/messages"
)

const (
	issuerURL = "https://id.example"
	keysURL   = issuerURL + "/keys"
	configURL = issuerURL + "/.well-known/openid-configuration"
)

type claims = map[string]any

func keyOf(id string) jose.JSONWebKey {
	seed := sha256.Sum256([]byte(id))
	return jose.JSONWebKey{KeyID: id, Key: ed25519.NewKeyFromSeed(seed[:])}
}

func public(id string) jose.JSONWebKey { return new(keyOf(id)).Public() }

func jwks(keys ...jose.JSONWebKey) string {
	text, _ := json.Marshal(jose.JSONWebKeySet{Keys: keys})
	return string(text)
}

func issuerRow(id uint64, sub, keys string) *messages.AccessRow {
	return &messages.AccessRow{Name: fmt.Sprint("i", id), Id: id, Kind: &messages.AccessRow_Issuer{
		Issuer: &messages.IssuerRow{
			Url: issuerURL, Audiences: []string{"tiercel"}, Jwks: keys, Mappings: []*messages.ClaimMapping{
				{Principal: "p", PrincipalId: 1, Claims: []*messages.ClaimMatch{{Claim: "sub", Pattern: sub}}},
			}}}}
}

func principalRow(id uint64) *messages.AccessRow {
	return &messages.AccessRow{Name: "p", Id: id, Kind: &messages.AccessRow_Principal{}}
}

// world is a verifier with its directory and its network, in virtual time.
type world struct {
	Directory
	*Verifier
	t        *testing.T
	table    *access.Table
	leaseErr error

	mu       sync.Mutex
	pages    map[string]string // a body, a URL to redirect to, or "hang"
	requests int
}

func inWorld(t *testing.T, test func(*testing.T, *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, table: access.TableOf(principalRow(1), issuerRow(2, "ann", "")), pages: map[string]string{
			configURL: fmt.Sprintf(`{"issuer":%q,"jwks_uri":%q}`, issuerURL, keysURL), keysURL: jwks(public("a")),
		}}
		w.Verifier = New(env.Live{}, w)
		w.transport = func(string) http.RoundTripper { return w }
		go w.runProviders(t.Context(), env.Live{})
		test(t, w)
	})
}

func (w *world) Table(time.Time) (*access.Table, error)      { return w.table, w.leaseErr }
func (w *world) TableSince(time.Time) (*access.Table, error) { return w.table, w.leaseErr }
func (w *world) Last() *access.Table                         { return w.table }

func (w *world) RoundTrip(r *http.Request) (*http.Response, error) {
	w.mu.Lock()
	page, response := w.pages[r.URL.String()], httptest.NewRecorder()
	w.requests++
	w.mu.Unlock()
	switch {
	case page == "hang":
		<-r.Context().Done()
		return nil, r.Context().Err()
	case strings.HasPrefix(page, "http"):
		http.Redirect(response, r, page, http.StatusFound)
	default:
		_, _ = response.WriteString(page)
	}
	return response.Result(), nil
}

func (w *world) serve(url, page string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pages[url] = page
}

func advance(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// sign returns a token that is valid but for the changes. A nil value removes a claim.
func (w *world) sign(key jose.SigningKey, options *jose.SignerOptions, changes claims) string {
	all := claims{"iss": issuerURL, "aud": []string{"x", "tiercel"}, "sub": "ann", "exp": time.Now().Unix() + 86400}
	maps.Copy(all, changes)
	maps.DeleteFunc(all, func(_ string, value any) bool { return value == nil })
	signer, err := jose.NewSigner(key, options)
	require.NoError(w.t, err)
	text, err := jwt.Signed(signer).Claims(all).Serialize()
	require.NoError(w.t, err)
	return text
}

func (w *world) token(key string, changes claims) string {
	return w.sign(jose.SigningKey{Algorithm: jose.EdDSA, Key: keyOf(key)}, nil, changes)
}

func (w *world) code(token string) model.Code {
	_, err := w.Principals(token, time.Now())
	return model.CodeOf(err)
}

func TestVerifier_RejectsInvalidTokens(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		good, other := strings.Split(w.token("a", nil), "."), strings.Split(w.token("a", claims{"sub": "b"}), ".")
		require.Empty(t, w.code(strings.Join(good, ".")))
		hmac := jose.SigningKey{Algorithm: jose.HS256, Key: []byte(public("a").Key.(ed25519.PublicKey))}
		own := jose.SigningKey{Algorithm: jose.EdDSA, Key: keyOf("b")}
		withHeader := func(open, end string) string {
			value := json.RawMessage("[" + strings.Repeat(open, 99) + "0" + strings.Repeat(end, 99) + "]")
			return w.sign(own, new(jose.SignerOptions).WithHeader("x", &value), nil)
		}
		for _, c := range [][2]string{
			{"header has more", withHeader("[", "]")},
			{"header has more", withHeader(`{"":`, "}")},
			{"header has more", withHeader("0,", "")},
			{"signature", good[0] + "." + good[1] + "." + other[2]},
			{"signed with RSA", "eyJhbGciOiJub25lIn0." + good[1] + "."}, // {"alg":"none"}
			{"signed with RSA", w.sign(hmac, nil, nil)},
			{"embedded key", w.sign(own, &jose.SignerOptions{EmbedJWK: true}, nil)},
			{"current key", w.token("b", nil)},
			{"does not trust", w.token("a", claims{"iss": issuerURL + "/"})},
			{"audience", w.token("a", claims{"aud": "x"})},
			{"audience", w.token("a", claims{"aud": nil})},
			{"only in case", w.token("a", claims{"aud": nil, "AUD": "tiercel"})},
			{"only in case", w.token("a", claims{"iss": "https://other", "is\u017f": issuerURL})},
			{"no claim exp", w.token("a", claims{"exp": nil})},
			{"expired", w.token("a", claims{"exp": time.Now().Unix()})},
			{"nbf", w.token("a", claims{"nbf": time.Now().Unix() + 3600})},
			{"sub is missing", w.token("a", claims{"sub": nil})},
			{"no mapping", w.token("a", claims{"sub": "bob"})},
			{"fewer groups", w.token("a", claims{"groups": strings.Repeat("g", 15_000)})},
		} {
			_, err := w.Identify(c[1], time.Now())
			assert.ErrorContains(t, err, c[0])
			assert.Equal(t, model.CodeUnauthenticated, model.CodeOf(err), c[0])
		}
	})
}

func TestVerifier_ACachedTokenEndsWithAnythingThatItDependsOn(t *testing.T) {
	rows := func(rows ...*messages.AccessRow) func(*world) {
		return func(w *world) { w.table = access.TableOf(rows...) }
	}
	suspended := issuerRow(2, "ann", "")
	suspended.Suspended = true
	for name, withdraw := range map[string]func(*world){
		"issuer":              rows(principalRow(1)),
		"mapping":             rows(principalRow(1), issuerRow(2, "bob", "")),
		"suspension":          rows(principalRow(1), suspended),
		"recreated principal": func(w *world) { w.table = access.TableOf(principalRow(9), w.table.ByID(2)) },
		"lease":               func(w *world) { w.leaseErr = assert.AnError },
		"expiry":              func(*world) { advance(10 * time.Second) },
		"key":                 func(w *world) { w.serve(keysURL, jwks(public("b"))); advance(70 * time.Second) },
		"all keys":            func(w *world) { w.serve(keysURL, `{"keys":[]}`); advance(70 * time.Second) },
	} {
		inWorld(t, func(t *testing.T, w *world) {
			lifetime := int64(3600)
			if name == "expiry" {
				lifetime = 10
			}
			token := w.token("a", claims{"exp": time.Now().Unix() + lifetime})
			require.Empty(t, w.code(token))
			require.NotNil(t, w.trusted().cache.get(sha256.Sum256([]byte(token)), time.Now()))
			withdraw(w)
			assert.NotEmpty(t, w.code(token), name)
		})
	}
}

func TestVerifier_ForgedKeyIDsCauseFewFetchesAndDoNotHideANewKey(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var flood sync.WaitGroup
		for i := range 200 {
			token := w.token(fmt.Sprint(i), nil)
			flood.Go(func() { assert.Equal(t, model.CodeUnauthenticated, w.code(token)) })
			advance(50 * time.Millisecond)
		}
		w.serve(keysURL, jwks(public("a"), public("b")))
		assert.Empty(t, w.code(w.token("b", nil)))
		flood.Wait()
		assert.LessOrEqual(t, w.requests, 8, "one discovery, and the keys at 0, 2, ... 12 s")
	})
}

func TestVerifier_KnownKeysOutlastAnOutageForALimitedTime(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		token := w.token("a", nil)
		require.Empty(t, w.code(token))
		w.serve(keysURL, "hang")
		advance(keyLifetime - time.Minute)
		w.table = access.TableOf(principalRow(1), issuerRow(3, "a*", ""))
		assert.Empty(t, w.code(token))
		assert.Equal(t, model.CodeUnavailable, w.code(w.token("b", nil)))
		assert.Len(t, w.Warnings(), 1)
		advance(time.Minute)
		assert.Equal(t, model.CodeUnavailable, w.code(token))
		w.serve(keysURL, jwks(public("a")))
		advance(time.Minute)
		assert.Empty(t, w.code(token))
		assert.Empty(t, w.Warnings())
	})
}

func TestVerifier_IssuersWithOneURLKeepTheirOwnKeysAndMappings(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.table = access.TableOf(principalRow(1),
			issuerRow(2, "ann", jwks(public("a"))), issuerRow(3, "bob", jwks(public("b"))))
		assert.Empty(t, w.code(w.token("a", nil)))
		assert.Empty(t, w.code(w.token("b", claims{"sub": "bob"})))
		assert.Equal(t, model.CodeUnauthenticated, w.code(w.token("b", nil)))
		assert.Equal(t, model.CodeUnauthenticated, w.code(w.token("c", nil)))
		assert.Zero(t, w.requests)
	})
}

func TestVerifier_TakesNoKeysFromInsecureOrOversizedDocuments(t *testing.T) {
	const plainURL = "http://127.0.0.1/keys"
	for problem, page := range map[string][2]string{
		"must be equal": {configURL, fmt.Sprintf(`{"issuer":"https://other","jwks_uri":%q}`, keysURL)},
		"with https":    {configURL, fmt.Sprintf(`{"issuer":%q,"jwks_uri":%q}`, issuerURL, plainURL)},
		"without https": {keysURL, plainURL},
		"more than":     {keysURL, jwks(public("a")) + strings.Repeat(" ", maxDocumentBytes)},
	} {
		inWorld(t, func(t *testing.T, w *world) {
			w.serve(plainURL, jwks(public("a")))
			w.serve(page[0], page[1])
			assert.Contains(t, w.Problem(w.table.ByID(2), time.Now()), problem)
			assert.Equal(t, model.CodeUnavailable, w.code(w.token("a", nil)))
		})
	}
}

func TestCheck_RejectsInsecureIssuers(t *testing.T) {
	weak := jose.JSONWebKey{Key: &rsa.PublicKey{N: new(big.Int).Lsh(big.NewInt(1), 1023), E: 65537}}
	for _, issuer := range []*messages.IssuerRow{
		{Url: "http://id.example"}, {Url: "http://127.0.0.1.example"}, {Url: "https://u:p@id.example"},
		{Url: issuerURL, CaPem: "text"}, {Url: issuerURL, Jwks: "{}"}, {Url: issuerURL, Jwks: jwks(weak)},
		{Url: issuerURL, Jwks: jwks(public("a"), keyOf("b"))},
	} {
		assert.Error(t, new(Verifier).Check(issuer), "%v", issuer)
	}
	assert.NoError(t, new(Verifier).Check(&messages.IssuerRow{Url: "http://[::1]:5556/a", Jwks: jwks(public("a"))}))
}

func TestCache_IsBounded(t *testing.T) {
	var c cache
	for i := range maxCached + 1 {
		c.put(access.Hash{byte(i), byte(i >> 8)}, entry{})
	}
	assert.LessOrEqual(t, len(c.entries), maxCached)
}
