package webhooks

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"net/url"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/access"
	"tiercel/cluster/feed"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// The form of a secret, from https://www.standardwebhooks.com.
const (
	secretPrefix             = "whsec_"
	minKeyBytes, maxKeyBytes = 24, 64
)

// Sealer encrypts the secrets of rows (internal/trust/sealing).
type Sealer interface {
	Seal(ctx context.Context, purpose string, plain []byte) ([]byte, error)
	Open(purpose string, sealed []byte) ([]byte, error)
}

// sign returns the header webhook-signature of a request.
func sign(key []byte, id string, unixSeconds int64, body []byte) string {
	mac := hmac.New(sha256.New, key)
	fmt.Fprintf(mac, "%s.%d.", id, unixSeconds)
	mac.Write(body)
	return "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
}

// NewSecret returns a random secret.
func NewSecret() string {
	key := make([]byte, 32)
	_, _ = rand.Read(key) // it never fails
	return secretPrefix + base64.StdEncoding.EncodeToString(key)
}

func parseSecret(secret string) ([]byte, error) {
	encoded, found := strings.CutPrefix(secret, secretPrefix)
	key, err := base64.StdEncoding.DecodeString(encoded)
	if !found || err != nil || len(key) < minKeyBytes || len(key) > maxKeyBytes {
		return nil, invalid("the secret must be %q, followed by %d to %d bytes in base64", secretPrefix, minKeyBytes,
			maxKeyBytes)
	}
	return key, nil
}

func invalid(format string, args ...any) error {
	return model.Errorf(model.CodeInvalidArgument, "set webhook", format, args...)
}

// publicURL checks a URL, and returns it without the parts that usually have credentials. Its error does not quote the
// URL.
func publicURL(text string) (string, error) {
	u, err := url.Parse(text)
	if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Hostname() == "" || len(text) > feed.MaxURLBytes {
		return "", invalid("a webhook needs a URL of at most 2 KiB that begins with https:// or http://")
	}
	return (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path, RawPath: u.RawPath}).String(), nil
}

func openSecret(sealer Sealer, target *messages.AccessRow) (*messages.WebhookSecret, error) {
	plain, err := sealer.Open(access.WebhookPurpose(target.Tenant, target.Name), target.GetWebhook().GetSealed())
	if err != nil {
		return nil, err
	}
	secret := &messages.WebhookSecret{}
	return secret, messages.DecodeStored(plain, secret)
}

// Edit is a change of a target. An empty URL or Secret stays as it is, and so does a nil CA.
type Edit struct {
	URL, Secret string
	CA          *string // PEM; empty: the system's roots
}

// Apply returns the row of a target after the edit. A target that is new has no kind yet, and needs a URL and a secret.
// So does one whose sealing key is lost.
func (e Edit) Apply(ctx context.Context, sealer Sealer, old *messages.AccessRow) (_ *messages.AccessRow, err error) {
	secret := &messages.WebhookSecret{}
	if old.GetWebhook() != nil && (e.URL == "" || e.Secret == "") {
		if secret, err = openSecret(sealer, old); err != nil {
			return nil, fmt.Errorf("%w; to replace the webhook, pass both its URL and a secret", err)
		}
	}
	secret.Url = cmp.Or(e.URL, secret.Url)
	row := &messages.WebhookRow{CaPem: *cmp.Or(e.CA, new(old.GetWebhook().GetCaPem()))}
	if row.Url, err = publicURL(secret.Url); err != nil {
		return nil, err
	}
	// The certificates are stored and audited in clear, so a file that also has a key is rejected.
	if row.CaPem != "" &&
		(!x509.NewCertPool().AppendCertsFromPEM([]byte(row.CaPem)) || strings.Contains(row.CaPem, "PRIVATE KEY")) {
		return nil, invalid("the CA must be one or more certificates in PEM, without a private key")
	}
	if e.Secret != "" || secret.Key == nil {
		if secret.Key, err = parseSecret(e.Secret); err != nil {
			return nil, err
		}
	}
	plain, err := proto.Marshal(secret)
	if err != nil {
		return nil, invalid("the URL is not valid UTF-8")
	}
	if row.Sealed, err = sealer.Seal(ctx, access.WebhookPurpose(old.Tenant, old.Name), plain); err != nil {
		return nil, err
	}
	target := proto.CloneOf(old)
	target.Kind = &messages.AccessRow_Webhook{Webhook: row}
	return target, nil
}
