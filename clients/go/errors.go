package tiercel

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

const maxErrorBytes = 64 << 10

// failure wraps the error of one attempt with what a retry needs to know.
type failure struct {
	err *model.Error
	// again: a later attempt may succeed.
	again bool
	// ambiguous: this attempt may have taken effect.
	ambiguous bool
	// unreachable: no server was there to answer.
	unreachable bool
	server      *url.URL // where it happened; nil if no server was involved
	// elsewhere: another server may do better, also where again is false.
	elsewhere bool
	// busy: the server asks for a pause. Another server would add to the load of the same cluster.
	busy bool
	// costly: the request has a large body.
	costly bool
	// stalled: the server accepted the connection, but did not begin its answer in time.
	stalled bool
	// stale: the server has no master, and its response was unchecked.
	stale bool
}

func (f *failure) Error() string { return f.err.Error() }
func (f *failure) Unwrap() error { return f.err }

// Unreachable reports whether err means that no server answered, so that further calls would fail, too.
func Unreachable(err error) bool {
	var f *failure
	return errors.As(err, &f) && f.unreachable
}

// Message formats err for a person: without Go's wrapping, with the code and, for a fault on the server's side, the
// request id for its log.
func Message(err error) string {
	var e *model.Error
	if !errors.As(err, &e) {
		return err.Error()
	}
	s := e.Message
	if e.Op != "" {
		s = e.Op + ": " + s
	}
	// Hide the code of a local error, which is internal without a request id.
	if e.Code != "" && e.Code != model.CodeInternal || e.Details["request_id"] != "" {
		s += " (" + string(e.Code)
		if id := e.Details["request_id"]; id != "" {
			s += ", request " + id
		}
		s += ")"
	}
	return s
}

// localError marks a fault on this side, in the midst of a transfer: a source
// that cannot be read, a target that cannot be written. Never retried.
type localError struct{ err error }

func (e *localError) Error() string { return e.err.Error() }
func (e *localError) Unwrap() error { return e.err }

// transportError explains a request that got no answer.
func (c *Client) transportError(ctx context.Context, k *call, err error) *failure {
	op := k.op
	var local *localError
	if errors.As(err, &local) {
		return &failure{err: model.Errorf(model.CodeInternal, op, "%w", local.err)}
	}
	if cause := context.Cause(ctx); cause != nil {
		f := c.contextFailure(op, cause)
		f.server = k.server
		return f
	}
	f := &failure{again: true, ambiguous: true, server: k.server}
	server := k.server.String()
	var dns *net.DNSError
	var certificate *tls.CertificateVerificationError
	var name x509.HostnameError
	var invalid x509.CertificateInvalidError
	switch {
	case errors.As(err, &dns):
		f.ambiguous, f.unreachable, f.elsewhere = false, true, true
		f.err = c.errorf(model.CodeUnavailable, op, "the host of %s is not known; check Options.Server", server)
	case errors.Is(err, syscall.ECONNREFUSED):
		f.ambiguous, f.unreachable, f.elsewhere = false, true, true
		f.err = c.errorf(model.CodeUnavailable, op,
			"nothing listens at %s; is the server running, and is Options.Server right?", server)
	case isDial(err):
		f.ambiguous, f.unreachable, f.elsewhere = false, true, true
		f.err = c.errorf(model.CodeUnavailable, op, "cannot connect to %s: %w", server, rootCause(err))
	case errors.As(err, &name):
		f.again, f.ambiguous = false, false
		f.err = c.errorf(model.CodeUnauthenticated, op,
			"the certificate that answers at %s is for other names: %s. Use one of them in Options.Server, "+
				"or add this name ('tiercel server --tls-names', or 'tiercel security certs node --names')",
			server, strings.Join(certificateNames(name.Certificate), ", "))
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		f.again, f.ambiguous = false, false
		f.err = c.errorf(model.CodeUnauthenticated, op, "the certificate of %s has expired or is not valid yet (%s); "+
			"replace it on that node ('tiercel security certs node --help'), or set this machine's clock", server,
			invalid.Detail)
	case errors.As(err, &certificate):
		f.again, f.ambiguous = false, false
		f.err = c.errorf(model.CodeUnauthenticated, op,
			"the certificate of %s is not trusted; name its certificate authority in Options.Authorities "+
				"('tiercel security certs fetch' gets it): %w",
			server, certificate.Err)
	case strings.Contains(err.Error(), "remote error: tls: "):
		f.again, f.ambiguous = false, false
		f.err = c.errorf(model.CodeUnauthenticated, op,
			"%s refuses this client's certificate, or requires one: %w; see Options.Certificate, "+
				"and whether this is the port for clients (--http)", server, rootCause(err))
	case strings.Contains(err.Error(), "malformed HTTP"):
		f.again, f.ambiguous = false, false
		f.err = c.errorf(model.CodeInvalidArgument, op,
			"the server at %s speaks another protocol; a node has two ports, and clients use that of --http", server)
	case strings.Contains(err.Error(), "server gave HTTP response to HTTPS client"):
		f.again, f.ambiguous = false, false
		f.err = c.errorf(model.CodeInvalidArgument, op, "%s does not speak TLS; use http://", server)
	default:
		f.err = c.errorf(model.CodeOutcomeUnknown, op, "the connection to %s broke: %w", server, rootCause(err))
	}
	f.again = f.again && (c.connected.Load() || !f.unreachable)
	return f
}

func (c *Client) contextFailure(op string, cause error) *failure {
	switch {
	case errors.Is(cause, errStalled), errors.Is(cause, context.DeadlineExceeded):
		return &failure{again: true, ambiguous: true,
			err: c.errorf(model.CodeDeadlineExceeded, op, "the server made no progress in time; see Options.Timeout")}
	default:
		return &failure{ambiguous: true, err: model.Errorf(model.CodeOutcomeUnknown, op, "interrupted")}
	}
}

// certificateNames are the names and addresses that a certificate is for.
func certificateNames(c *x509.Certificate) []string {
	names := slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		names = append(names, ip.String())
	}
	if len(names) == 0 {
		return []string{"none"}
	}
	return names
}

func isDial(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial"
}

// rootCause strips what net/http wraps around: `Put "http://…": write tcp …:`.
func rootCause(err error) error {
	for {
		next := errors.Unwrap(err)
		if next == nil {
			break
		}
		err = next
	}
	var timeout net.Error
	switch text := err.Error(); {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), strings.HasPrefix(text, "http: "),
		strings.Contains(text, "use of closed"):
		return errors.New("closed by the server too early")
	case errors.As(err, &timeout) && timeout.Timeout():
		return errors.New("nothing answers there")
	case strings.HasPrefix(text, "net/http: "), strings.HasPrefix(text, "tls: "),
		strings.HasPrefix(text, "remote error: "):
		_, text, _ = strings.Cut(text, ": ")
		return errors.New(text)
	}
	return err
}

// answerError decodes the error in an answer of status 300 and above.
func (c *Client) answerError(k *call, resp *http.Response) *failure {
	var wire api.Error
	body, readErr := io.ReadAll(io.LimitReader(resp.Body, maxErrorBytes))
	e := &model.Error{Op: k.op, RetryAfter: retryAfter(resp.Header.Get("Retry-After"))}
	switch {
	case k.method == http.MethodHead:
		e.Code, e.Message = codeOfStatus(resp.StatusCode), c.headMessage(resp.StatusCode)
	case readErr == nil && json.Unmarshal(body, &wire) == nil && wire.Error.Code != "":
		e.Code, e.Message = model.Code(wire.Error.Code), c.words.Replace(wire.Error.Message)
		for name, value := range wire.Error.Details {
			_ = e.With(name, value)
		}
	case resp.Header.Get("X-Amz-Request-Id") != "":
		e.Code = codeOfStatus(resp.StatusCode)
		e.Message = fmt.Sprintf("%s is an S3 endpoint; use the node's HTTP address (--http)", k.server)
	default:
		e.Code = codeOfStatus(resp.StatusCode)
		e.Message = fmt.Sprintf("the answer was %q, not in the form of Tiercel's API; is %s a Tiercel server?",
			resp.Status, k.server)
	}
	if wire.Error.RequestID != "" && resp.StatusCode >= 500 {
		_ = e.With("request_id", wire.Error.RequestID)
	}
	f := &failure{err: e, server: k.server, stale: isUnchecked(resp) && k.needsCheck()}
	switch resp.StatusCode {
	case http.StatusTooManyRequests:
		f.again = true
	case http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		f.elsewhere = e.Details[model.DetailReason] != model.ReasonStranded
		f.again = f.elsewhere && (e.Code != model.CodeNoMaster || k.waitsForMaster())
		f.ambiguous = e.Code == model.CodeOutcomeUnknown || resp.StatusCode != http.StatusServiceUnavailable
	case http.StatusInternalServerError:
		f.ambiguous = e.Code != model.CodeCorrupt
	}
	f.costly = k.length >= spreadBytes
	f.busy = f.again && (e.Code == model.CodeOverloaded || f.costly && e.RetryAfter > 0 && e.Code != model.CodeNoMaster)
	return f
}

// waitsForMaster reports whether a call is retried until there is a master. Management calls fail immediately,
// because an operator needs to know that there is none.
func (k *call) waitsForMaster() bool {
	for _, managing := range []string{"/cluster/", "/tiers", "/quotas", "/license"} {
		if strings.HasPrefix(k.path, managing) {
			return k.path == "/cluster/status" || k.path == "/cluster/backup" || k.path == "/cluster/backup-calls"
		}
	}
	return true
}

var statusCodes = map[int]model.Code{
	http.StatusNotFound:                     model.CodeNotFound,
	http.StatusUnauthorized:                 model.CodeUnauthenticated,
	http.StatusForbidden:                    model.CodePermissionDenied,
	http.StatusConflict:                     model.CodeConflict,
	http.StatusPreconditionFailed:           model.CodePreconditionFailed,
	http.StatusRequestEntityTooLarge:        model.CodeTooLarge,
	http.StatusRequestedRangeNotSatisfiable: model.CodeRangeNotSatisfiable,
	http.StatusTooManyRequests:              model.CodeOverloaded,
	http.StatusBadGateway:                   model.CodeUnavailable,
	http.StatusServiceUnavailable:           model.CodeUnavailable,
	http.StatusGatewayTimeout:               model.CodeDeadlineExceeded,
}

// codeOfStatus is for answers without a body: HEAD, and proxies.
func codeOfStatus(status int) model.Code {
	if code, known := statusCodes[status]; known {
		return code
	}
	if status < 500 {
		return model.CodeInvalidArgument
	}
	return model.CodeInternal
}

// headMessage returns the message for a failed HEAD request, whose answer has no body.
func (c *Client) headMessage(status int) string {
	switch {
	case status == http.StatusNotFound:
		return "there is no such file"
	case status == http.StatusConflict:
		return "the release is ambiguous, or is partly mirrored and lacks this file; list the releases"
	case status == http.StatusForbidden:
		return "the token may not read this file; 'tiercel whoami --can read PATH' says why"
	case status == http.StatusUnauthorized && c.token == "" && c.source != nil:
		return "the server does not accept the current token"
	case status == http.StatusUnauthorized && c.token == "":
		return c.words.Replace("a token is needed; give one in Options.Token")
	case status == http.StatusUnauthorized:
		return c.words.Replace("the server does not accept the token given (Options.Token); 'tiercel whoami' says why")
	}
	return "the server answered " + strconv.Itoa(status) + " " + http.StatusText(status)
}

// retryAfter reads the header's seconds or HTTP date; zero: not given.
func retryAfter(value string) time.Duration {
	if seconds, err := strconv.Atoi(value); err == nil && seconds >= 0 && seconds < 86400 {
		return time.Duration(seconds) * time.Second
	}
	if at, err := http.ParseTime(value); err == nil {
		return max(0, time.Until(at))
	}
	return 0
}
