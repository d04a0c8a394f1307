package webhooks

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"
)

// maxResponseBytes limits what is read of the headers of a response, and of its body.
const maxResponseBytes = 64 << 10

// Request is one attempt to deliver a message. The first three fields are the headers of Standard Webhooks.
type Request struct {
	ID          string
	UnixSeconds int64
	Signature   string
	Body        []byte
}

// Sender reaches one receiver. Only one goroutine uses it.
type Sender interface {
	// Send returns nil if the receiver has accepted a request. It must return when ctx ends. The error is stored in the
	// catalog, so it must not quote credentials.
	Send(ctx context.Context, r Request) error
	Close()
}

type httpSender struct {
	url    string
	client *http.Client
}

// NewHTTPSender returns a Sender that posts to a URL. It trusts only the certificates in caPEM, unless that is empty.
func NewHTTPSender(url, caPEM string) Sender {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if caPEM != "" {
		config.RootCAs = x509.NewCertPool()
		config.RootCAs.AppendCertsFromPEM([]byte(caPEM))
	}
	return &httpSender{url: url, client: &http.Client{
		Transport: &http.Transport{
			Proxy: http.ProxyFromEnvironment, TLSClientConfig: config, TLSHandshakeTimeout: sendTimeout,
			IdleConnTimeout: time.Minute, MaxResponseHeaderBytes: maxResponseBytes, DisableCompression: true,
		},
		// An admin has chosen the URL. The receiver must not be able to point the node at another one.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

func (s *httpSender) Send(ctx context.Context, r Request) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.url, bytes.NewReader(r.Body))
	if err != nil {
		return withoutURL(err)
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "tiercel")
	req.Header.Set("webhook-id", r.ID)
	req.Header.Set("webhook-timestamp", strconv.FormatInt(r.UnixSeconds, 10))
	req.Header.Set("webhook-signature", r.Signature)
	response, err := s.client.Do(req)
	if err != nil {
		return withoutURL(err)
	}
	defer response.Body.Close()
	// The status alone decides. The body is read only so that the connection can be used again.
	_, _ = io.CopyN(io.Discard, response.Body, maxResponseBytes)
	if response.StatusCode/100 != 2 {
		return fmt.Errorf("the receiver has responded with status %d", response.StatusCode)
	}
	return nil
}

func (s *httpSender) Close() { s.client.CloseIdleConnections() }

// withoutURL returns an error that cannot quote the URL's query. The errors of net/http do, and those about a malformed
// response quote what the receiver has sent, which may be the request. So only errors of the connection keep their
// text.
func withoutURL(err error) error {
	if cause, ok := errors.AsType[*net.OpError](err); ok {
		return cause
	}
	if cause, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return cause
	}
	for _, known := range []error{io.EOF, io.ErrUnexpectedEOF, http.ErrSchemeMismatch, context.Canceled} {
		if errors.Is(err, known) {
			return known
		}
	}
	return errors.New("the receiver has not sent a valid HTTP response")
}
