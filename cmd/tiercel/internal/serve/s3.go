package serve

import (
	"errors"
	"net"
	"syscall"
	"time"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/config"
	"tiercel/httpapi"
	"tiercel/httpapi/pipeline"
	"tiercel/httpapi/s3"
)

// listenS3 opens the port of the S3 interface. The default one may belong to another node of this machine.
func (s *serving) listenS3() (err error) {
	if s.cfg.S3 == "" {
		return nil
	}
	s.s3, err = net.Listen("tcp", s.cfg.S3)
	switch {
	case err == nil:
		return nil
	case s.cfg.S3 == config.DefaultS3 && errors.Is(err, syscall.EADDRINUSE):
		s.log.Warn("this node answers no S3 requests, because the default port is taken; give it one with --s3",
			"address", s.cfg.S3)
		return nil
	}
	return model.Errorf(model.CodeUnavailable, "listen",
		"--s3 %s cannot be used: %s; choose another with --s3, or say --s3 off", s.cfg.S3, listenProblem(err))
}

// s3Ready returns the S3 part of the ready line.
func (s *serving) s3Ready() string {
	if s.s3 == nil {
		return ""
	}
	return " s3=" + s.s3.Addr().String()
}

// openKeys is the one key of a node without --auth-tokens.
type openKeys struct{}

// Key returns the secret key of DefaultKey.
func (openKeys) Key(given string, _ time.Time) (string, *model.Principal, error) {
	if given != access.DefaultKey {
		return "", nil, model.Errorf(model.CodeUnauthenticated, "authenticate",
			"without --auth-tokens there is one key: access key %s, secret key %s", access.DefaultKey,
			access.DefaultKey)
	}
	return access.DefaultKey, &model.Anonymous, nil
}

func (s *serving) serveS3() error {
	keys := s3.Keys(openKeys{})
	if s.secrets.tokens != nil {
		keys = s.secrets.tokens
	}
	handler, err := s3.New(s3.Config{
		Store: s.client, Keys: keys, Domain: s.cfg.S3Domain, Log: s.log, Refused: s.refusedS3,
	})
	if err != nil {
		return err
	}
	return s.http.ServeProtocol(s.s3, "s3", oldS3(handler))
}

// oldS3 adapts the handler that is based on versitygw.
type oldS3 fasthttp.RequestHandler

// Serve implements pipeline.Protocol.
func (h oldS3) Serve(ctx *fasthttp.RequestCtx, r pipeline.Request) {
	if size := ctx.Request.Header.ContentLength(); size > 0 || size == -1 {
		ctx.Request.SetBodyStream(r.Body(), size)
	}
	h(ctx)
}

// Expect implements pipeline.Protocol.
func (oldS3) Expect(*fasthttp.RequestCtx, pipeline.Request) bool { return true }

// Reject implements pipeline.Protocol.
func (oldS3) Reject(response *fasthttp.Response, _ string, err error) { s3.Refuse(response, err) }

// refusedS3 counts and audits a request that failed authentication or authorization.
func (s *serving) refusedS3(name, method, path, from, code string) {
	reason := model.CodeUnauthenticated
	if name != "" && code == "AccessDenied" {
		reason = model.CodePermissionDenied
	}
	s.http.CountRefusal(reason)
	s.secrets.audit.Refuse(httpapi.Action{
		At: time.Now().UTC(), Name: name, Remote: from, Method: method, Route: "s3", Subject: path,
		Outcome: code, Status: 403,
	})
}
