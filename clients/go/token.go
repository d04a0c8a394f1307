package tiercel

import (
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"tiercel/cluster/model"
)

const (
	maxTokenBytes  = 64 << 10
	tokenFileEvery = time.Second
)

// TokenSource returns the current bearer token. It is called for each request, also concurrently, so it should cache
// the token and replace it well before it expires. An error with the code unavailable is retried; others end the call.
type TokenSource func(context.Context) (string, error)

// TokenFile returns the token in a file, such as that of a Kubernetes service account. It notices a new token within a
// second. While the file is missing or empty, the previous token stays in use.
func TokenFile(path string) TokenSource {
	var mu sync.Mutex
	var token string
	var readAt time.Time
	return func(context.Context) (string, error) {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(readAt) < tokenFileEvery {
			return token, nil
		}
		if next, err := readToken(path); err == nil {
			token = next
		} else if token == "" {
			return "", model.Errorf(model.CodeUnauthenticated, "",
				"cannot read a token from %s: %w", path, rootCause(err))
		}
		readAt = time.Now()
		return token, nil
	}
}

func readToken(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxTokenBytes+1))
	token := strings.TrimSpace(string(text))
	if err == nil && (token == "" || len(text) > maxTokenBytes || strings.ContainsFunc(token, notInToken)) {
		err = errors.New("it must contain one token and nothing else")
	}
	return token, err
}

func notInToken(r rune) bool { return r <= ' ' || r > '~' }

// checkToken refuses characters that cannot be sent in a header. Only the server can validate the token.
func checkToken(token string, words *strings.Replacer) error {
	if i := strings.IndexFunc(token, notInToken); i >= 0 {
		return model.Errorf(model.CodeInvalidArgument, "read the token", words.Replace(
			"character %d of Options.Token is not allowed in a token; give it as it was printed, on one line and "+
				"without quotes"), i+1)
	}
	return nil
}

// bearer returns the token for one attempt, or "" if the client has none.
func (c *Client) bearer(ctx context.Context, op string) (string, error) {
	if c.token != "" || c.tokenSource == nil {
		return c.token, nil
	}
	token, err := c.tokenSource(ctx)
	if err == nil {
		return token, checkToken(token, c.words)
	}
	e := model.Errorf(model.CodeUnauthenticated, op, "cannot get a token: %w", err)
	if coded, ok := errors.AsType[*model.Error](err); ok {
		e.Code = coded.Code
		e.Message = coded.Message
	}
	return "", &failure{err: e, retryable: e.Code == model.CodeUnavailable}
}

// retryIfReplaced makes a rejection retryable if the token has been replaced since it was sent. The server may have
// ended the request in flight, so it may have taken effect.
func (c *Client) retryIfReplaced(ctx context.Context, sent string, f *failure) *failure {
	if f.err.Code == model.CodeUnauthenticated {
		if token, _ := c.bearer(ctx, ""); token != sent { // the next attempt reports an error of the source
			f.retryable = true
			f.ambiguous = true
			// The server is not at fault, so the retry stays with it.
			f.server = nil
		}
	}
	return f
}
