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

// This file turns a failed attempt into a failure: an error that tells a person what to do, and the facts from which
// repeat (retry.go) decides whether to try again. transportError handles the attempts without a response, and
// responseError those with an error status.
//
// One rule protects the data: a failure must be ambiguous unless the request certainly had no effect. A call that is
// not idempotent is never repeated after an ambiguous failure.
//
// Messages name the fields of Options. Client.errorf lets a program replace those by the names of its flags.

// maxErrorBytes limits how much of an error response is read.
const maxErrorBytes = 64 << 10

// maxRetryAfterSeconds is one day. A Retry-After of this many seconds or more is ignored. A date has no such limit.
const maxRetryAfterSeconds = 86400

// failure is the error of one attempt, with what a retry needs to know. If no flag is set, the failure is permanent and
// the request had no effect.
type failure struct {
	err    *model.Error
	server *url.URL // where it happened; nil if no server is at fault

	// Whether another attempt makes sense, and is safe.
	retryable bool // another server may succeed, or an attempt after a pause
	failover  bool // another server may succeed. Without retryable, each server is tried once, without a pause
	ambiguous bool // this attempt may have taken effect
	harmless  bool // the attempt was only a read, or had no connection, so it has changed nothing

	// How soon it may follow.
	busy      bool // the server asks for a pause. Another server would only add to the load of the same cluster
	largeBody bool // the body has spreadBytes or more, so only a few attempts may follow each other without a pause
	stalled   bool // the server accepted the connection, but did not respond in time. The next attempt gets more time

	// What went wrong.
	unreachable bool // no connection could be made
	stale       bool // the server has no master, and answered a read from a catalog that may be out of date
}

func (f *failure) Error() string { return f.err.Error() }
func (f *failure) Unwrap() error { return f.err }

// Unreachable reports whether err means that no server answered, so that further calls would fail, too.
func Unreachable(err error) bool {
	var f *failure
	return errors.As(err, &f) && f.unreachable
}

// Message formats err for a person, as in "put /a: the disk is full (cluster_full)". It leaves out any text that was
// wrapped around the *model.Error. For a fault of the server it adds the id under which that has logged the request.
func Message(err error) string {
	var e *model.Error
	if !errors.As(err, &e) {
		return err.Error()
	}
	text := e.Message
	if e.Op != "" {
		text = e.Op + ": " + text
	}

	// A local error, such as an unreadable file, has the code internal and no request id. Showing that code would
	// suggest a fault of the server.
	requestID := e.Details["request_id"]
	switch {
	case requestID != "":
		return text + " (" + string(e.Code) + ", request " + requestID + ")"
	case e.Code != "" && e.Code != model.CodeInternal:
		return text + " (" + string(e.Code) + ")"
	}
	return text
}

// localError marks a fault on the client's side during a transfer: a source that cannot be read, or a target that
// cannot be written. Without the mark it would look like a broken connection. It is never retried.
type localError struct{ err error }

func (e *localError) Error() string { return e.err.Error() }
func (e *localError) Unwrap() error { return e.err }

// transportError returns the failure of an attempt that got no response, or only a part of one.
func (c *Client) transportError(ctx context.Context, k *call, err error) *failure {
	var local *localError
	if errors.As(err, &local) {
		return &failure{err: model.Errorf(model.CodeInternal, k.op, "%w", local.err)}
	}
	// The end of the context makes net/http fail in many ways. Only its cause says what has happened.
	if cause := context.Cause(ctx); cause != nil {
		f := c.contextFailure(k.op, cause)
		f.server = k.server
		f.harmless = k.method == http.MethodGet || k.method == http.MethodHead
		return f
	}

	if e := c.connectError(k, err); e != nil {
		// Nothing was sent. If this client has reached a server before, this one is probably restarting. Otherwise its
		// address is probably wrong, and the user should learn that now, not after the timeout.
		return &failure{err: e, server: k.server, unreachable: true, failover: true, retryable: c.everConnected.Load()}
	}
	if e := c.handshakeError(k, err); e != nil {
		// No node has accepted the request, and only a change of the configuration can help.
		return &failure{err: e, server: k.server}
	}
	// The server may have carried out the request before the connection broke.
	e := c.errorf(model.CodeOutcomeUnknown, k.op, "the connection to %s broke: %w", k.server.String(), rootCause(err))
	return &failure{err: e, server: k.server, retryable: true, ambiguous: true}
}

// connectError explains err if it means that no connection could be made, and returns nil otherwise.
func (c *Client) connectError(k *call, err error) *model.Error {
	server := k.server.String()
	var dns *net.DNSError
	switch { // the first two cases are dial errors, too
	case errors.As(err, &dns):
		return c.errorf(model.CodeUnavailable, k.op, "the host of %s is not known; check Options.Server", server)
	case errors.Is(err, syscall.ECONNREFUSED):
		return c.errorf(model.CodeUnavailable, k.op,
			"nothing listens at %s; is the server running, and is Options.Server right?", server)
	case isDial(err):
		return c.errorf(model.CodeUnavailable, k.op, "cannot connect to %s: %w", server, rootCause(err))
	}
	return nil
}

// handshakeError explains err if it means that client and server disagree about certificates or about the protocol. It
// returns nil otherwise.
func (c *Client) handshakeError(k *call, err error) *model.Error {
	server := k.server.String()
	var wrongName x509.HostnameError
	var invalid x509.CertificateInvalidError
	var untrusted *tls.CertificateVerificationError
	switch {
	// A CertificateVerificationError also wraps the first two errors, so they must come first.
	case errors.As(err, &wrongName):
		return c.errorf(model.CodeUnauthenticated, k.op,
			"the certificate that answers at %s is for other names: %s. Use one of them in Options.Server, "+
				"or add this name ('tiercel server --tls-names', or 'tiercel security certs node --names')",
			server, strings.Join(certificateNames(wrongName.Certificate), ", "))
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return c.errorf(model.CodeUnauthenticated, k.op, "the certificate of %s has expired or is not valid yet (%s); "+
			"replace it on that node ('tiercel security certs node --help'), or set this machine's clock", server,
			invalid.Detail)
	case errors.As(err, &untrusted):
		return c.errorf(model.CodeUnauthenticated, k.op,
			"the certificate of %s is not trusted; name its certificate authority in Options.Authorities "+
				"('tiercel security certs fetch' gets it): %w",
			server, untrusted.Err)

	// The remaining errors of the standard library are recognized by their text.
	case strings.Contains(err.Error(), "remote error: tls: "):
		return c.errorf(model.CodeUnauthenticated, k.op,
			"%s refuses this client's certificate, or requires one: %w; see Options.Certificate, "+
				"and whether this is the port for clients (--http)", server, rootCause(err))
	case strings.Contains(err.Error(), "malformed HTTP"):
		return c.errorf(model.CodeInvalidArgument, k.op,
			"the server at %s speaks another protocol; a node has two ports, and clients use that of --http", server)
	case strings.Contains(err.Error(), "server gave HTTP response to HTTPS client"):
		return c.errorf(model.CodeInvalidArgument, k.op, "%s does not speak TLS; use http://", server)
	}
	return nil
}

// contextFailure returns the failure of an attempt whose context has ended with cause. It is always ambiguous, because
// the server may be working on the request. A timeout can be retried, but a cancellation by the caller cannot.
func (c *Client) contextFailure(op string, cause error) *failure {
	if errors.Is(cause, errStalled) || errors.Is(cause, context.DeadlineExceeded) {
		e := c.errorf(model.CodeDeadlineExceeded, op, "the server made no progress in time; see Options.Timeout")
		return &failure{err: e, retryable: true, ambiguous: true}
	}
	return &failure{err: model.Errorf(model.CodeOutcomeUnknown, op, "interrupted"), ambiguous: true}
}

// certificateNames returns the names and addresses that a certificate is valid for, or the word "none".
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

// rootCause returns the innermost error of err, without prefixes such as `Put "http://…": write tcp …:`. It rewords the
// errors that would mean nothing to a user.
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
	// The two texts match "http: server closed idle connection" and "use of closed network connection", for example.
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), strings.HasPrefix(text, "http: "),
		strings.Contains(text, "use of closed"):
		return errors.New("closed by the server too early")
	case errors.As(err, &timeout) && timeout.Timeout():
		return errors.New("nothing answers there")
	case strings.HasPrefix(text, "net/http: "), strings.HasPrefix(text, "tls: "),
		strings.HasPrefix(text, "remote error: "):
		_, text, _ = strings.Cut(text, ": ") // drop that prefix
		return errors.New(text)
	}
	return err
}

// responseError returns the failure for a response with an error status. It reads the body, but does not close it.
func (c *Client) responseError(k *call, resp *http.Response) *failure {
	e := c.decodeError(k, resp)
	f := &failure{
		err: e, server: k.server,
		stale:     isUnchecked(resp) && k.needsCheck(),
		largeBody: k.length >= spreadBytes,
	}

	// Any status that is not listed is a permanent rejection of the request.
	switch resp.StatusCode {
	case http.StatusTooManyRequests:
		f.retryable = true

	case http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		// Content is stranded if all its copies are on workers that are down. No other node can read it either, and it
		// may stay so for long.
		stranded := e.Details[model.DetailReason] == model.ReasonStranded
		noMaster := e.Code == model.CodeNoMaster
		f.failover = !stranded
		f.retryable = !stranded && (!noMaster || k.waitsForMaster())
		// A 503 promises that nothing was done, unless its code says otherwise. A 502 or 504 only says that a proxy or
		// the node has stopped waiting.
		f.ambiguous = e.Code == model.CodeOutcomeUnknown || resp.StatusCode != http.StatusServiceUnavailable

	case http.StatusInternalServerError:
		// An internal error may have happened at any step. Corrupt means that stored content could not be read.
		f.ambiguous = e.Code != model.CodeCorrupt
	}

	// A small request pauses before the next server only after overloaded. Sending a large body again is expensive, so
	// it pauses after any response with Retry-After. The exception is a node without a master: it may be cut off from
	// the others, and the next server may work.
	mustPauseUpload := f.largeBody && e.RetryAfter > 0 && e.Code != model.CodeNoMaster
	f.busy = f.retryable && (e.Code == model.CodeOverloaded || mustPauseUpload)
	return f
}

// decodeError returns the error in a response. If the body is not the JSON of the API, the status decides the code.
func (c *Client) decodeError(k *call, resp *http.Response) *model.Error {
	var decoded api.Error
	body, readErr := io.ReadAll(io.LimitReader(resp.Body, maxErrorBytes))
	e := &model.Error{Op: k.op, RetryAfter: retryAfter(resp.Header.Get("Retry-After"))}
	switch {
	case k.method == http.MethodHead: // the response has no body
		e.Code = codeOfStatus(resp.StatusCode)
		e.Message = c.headMessage(resp.StatusCode)
	case readErr == nil && json.Unmarshal(body, &decoded) == nil && decoded.Error.Code != "":
		e.Code = model.Code(decoded.Error.Code)
		e.Message = c.words.Replace(decoded.Error.Message)
		for name, value := range decoded.Error.Details {
			_ = e.With(name, value) // it changes e
		}
	case resp.Header.Get("X-Amz-Request-Id") != "": // a node's S3 port is easily mistaken for that of its API
		e.Code = codeOfStatus(resp.StatusCode)
		e.Message = fmt.Sprintf("%s is an S3 endpoint; use the node's HTTP address (--http)", k.server)
	default: // a proxy, or another program
		e.Code = codeOfStatus(resp.StatusCode)
		e.Message = fmt.Sprintf("the answer was %q, not in the form of Tiercel's API; is %s a Tiercel server?",
			resp.Status, k.server)
	}

	// Only a fault of the server sends the user to the server's log.
	if decoded.Error.RequestID != "" && resp.StatusCode >= 500 {
		_ = e.With("request_id", decoded.Error.RequestID)
	}
	return e
}

// waitsForMaster reports whether a call is retried until the cluster has a master. Calls for files are, so that they
// survive an election. Calls that manage the cluster fail as soon as every server has been tried, because an operator
// needs to know that there is no master. The status and the calls of a backup are the exceptions: they wait like calls
// for files, so an election does not make them fail.
func (k *call) waitsForMaster() bool {
	switch k.path {
	case "/cluster/status", "/cluster/backup", "/cluster/backup-calls":
		return true
	}
	for _, managing := range []string{"/cluster/", "/tiers", "/quotas", "/license"} {
		if strings.HasPrefix(k.path, managing) {
			return false
		}
	}
	return true
}

var statusCodes = map[int]model.Code{
	http.StatusNotFound:                     model.CodeNotFound,
	http.StatusUnauthorized:                 model.CodeUnauthenticated,
	http.StatusForbidden:                    model.CodePermissionDenied,
	http.StatusConflict:                     model.CodeConflict,
	http.StatusGone:                         model.CodeCursorExpired,
	http.StatusPreconditionFailed:           model.CodePreconditionFailed,
	http.StatusRequestEntityTooLarge:        model.CodeTooLarge,
	http.StatusRequestedRangeNotSatisfiable: model.CodeRangeNotSatisfiable,
	http.StatusTooManyRequests:              model.CodeOverloaded,
	http.StatusBadGateway:                   model.CodeUnavailable,
	http.StatusServiceUnavailable:           model.CodeUnavailable,
	http.StatusGatewayTimeout:               model.CodeDeadlineExceeded,
}

// codeOfStatus returns the error code for a response that states none, such as that to HEAD or that of a proxy.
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
	case status == http.StatusUnauthorized && c.token == "" && c.tokenSource != nil:
		return "the server does not accept the current token"
	case status == http.StatusUnauthorized && c.token == "":
		return c.words.Replace("a token is needed; give one in Options.Token")
	case status == http.StatusUnauthorized:
		return c.words.Replace("the server does not accept the token given (Options.Token); 'tiercel whoami' says why")
	}
	return "the server answered " + strconv.Itoa(status) + " " + http.StatusText(status)
}

// retryAfter parses a Retry-After header, which has seconds or an HTTP date. It returns 0 if it is missing or invalid.
func retryAfter(value string) time.Duration {
	if seconds, err := strconv.Atoi(value); err == nil && seconds >= 0 && seconds < maxRetryAfterSeconds {
		return time.Duration(seconds) * time.Second
	}
	if at, err := http.ParseTime(value); err == nil {
		return max(0, time.Until(at))
	}
	return 0
}
