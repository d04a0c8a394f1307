package webhooks

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

// The values are those of the tests of the reference libraries, github.com/standard-webhooks/standard-webhooks.
func TestSign_MatchesTheStandardsExample(t *testing.T) {
	key, err := parseSecret("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw")
	require.NoError(t, err)
	assert.Equal(t, "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=",
		sign(key, "msg_p5jXN8AQM9LWM0D4loKWxJek", 1614265330, []byte(`{"test": 2432232314}`)))
}

func TestEdit_KeepsTheCredentialsOfAURLOnlyInTheSecret(t *testing.T) {
	const url = "https://user:password@host/in?token=1"
	first, err := Edit{URL: url, Secret: NewSecret()}.Apply(t.Context(), unsealed{}, &messages.AccessRow{})
	require.NoError(t, err)
	second, err := Edit{Secret: NewSecret()}.Apply(t.Context(), unsealed{}, first)
	require.NoError(t, err)
	assert.Equal(t, "https://host/in", second.GetWebhook().Url)
	secret, err := openSecret(unsealed{}, second)
	require.NoError(t, err)
	assert.Equal(t, url, secret.Url)
	for _, wrong := range []Edit{{Secret: "whsec_c2hvcnQ="}, {URL: "https:///in"}, {CA: new("no certificate")}} {
		_, err := wrong.Apply(t.Context(), unsealed{}, first)
		assert.Error(t, err, wrong)
	}
}

func TestHTTPSender_AcceptsOnlyASuccessOfItsOwnURL(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/moved":
			http.Redirect(w, r, "/", http.StatusTemporaryRedirect)
		case "/endless":
			for err := error(nil); err == nil; {
				_, err = w.Write([]byte(strings.Repeat("x", 1<<10)))
			}
		}
	}))
	send := func(target string) error {
		s := NewHTTPSender(server.URL+target, "")
		defer s.Close()
		return s.Send(t.Context(), Request{})
	}
	assert.NoError(t, send("/"))
	assert.NoError(t, send("/endless"))
	assert.ErrorContains(t, send("/moved"), "status 307")
	server.Close()
	err := send("/?token=private")
	require.Error(t, err)
	assert.NotContains(t, err.Error(), "private")
}

func TestHTTPSender_DoesNotQuoteAMalformedResponse(t *testing.T) {
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Location", "https://host:port"+r.RequestURI)
		w.WriteHeader(http.StatusFound)
	}))
	defer receiver.Close()
	s := NewHTTPSender(receiver.URL+"/?token=hidden", "")
	defer s.Close()
	assert.EqualError(t, s.Send(t.Context(), Request{}), "the receiver has not sent a valid HTTP response")
}
