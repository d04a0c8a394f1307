package serve

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"syscall"
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/s3"
	"tiercel/httpapi/s3/sts"
	"tiercel/internal/env"
	"tiercel/messages"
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
	case s.cfg.S3IsDefault() && errors.Is(err, syscall.EADDRINUSE):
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

// openKeys has the keys of a node without --auth-tokens.
type openKeys struct{}

// Key returns the secret key of one of access.DefaultKeys.
func (openKeys) Key(given string, _ time.Time) (string, *model.Principal, error) {
	if !slices.Contains(access.DefaultKeys, given) {
		return "", nil, model.Errorf(model.CodeUnauthenticated, "authenticate",
			"without --auth-tokens the access key and the secret key are both %s", access.DefaultKeys[0])
	}
	return given, &model.Anonymous, nil
}

// HasPrincipal implements s3.Keys.
func (openKeys) HasPrincipal(_, name string) bool { return name == model.Anonymous.Name }

func (s *serving) serveS3() error {
	keys, sessions := s3.Keys(openKeys{}), &sts.Sessions{Sealer: s.sealer, Rows: s.identity}
	if s.cfg.Authenticates() {
		keys, sessions.WebIdentity = s.identity, s.issuers.Principals
	}
	sessions.Keys = keys.Key
	return s.http.ServeProtocol(s.s3, "s3", s3.New(s3.Config{
		Store: s.client, Buckets: s.policies, Keys: keys, Domain: s.cfg.S3Domain, Log: s.log, Refused: s.refusedS3,
		Audit: s.auditS3, AdmitAudit: s.admitS3, WithAuthor: s.withS3Author, Watched: s.watched,
		Sessions: sessions, Leases: s.http.Leases(), Mirror: s.mirror,
	}))
}

// createBuckets creates those of --buckets that are missing.
func (s *serving) createBuckets(ctx context.Context, _ env.Env) error {
	for _, name := range s.cfg.Buckets {
		// Read first, so that a restart also works while the disks are full.
		query := &messages.BucketsQuery{NamePrefix: name, Limit: 1}
		page, err := messages.Ask(ctx, s.client, model.DefaultTenant, query)
		if err == nil && page.Bucket(name) == nil {
			err = s.client.ChangeBucket(ctx, &messages.ChangeBucket{
				Tenant: model.DefaultTenant, Name: name, Row: &messages.BucketRow{}, IfVersion: new(uint64),
			})
		}
		if err != nil && model.CodeOf(err) != model.CodePreconditionFailed {
			return fmt.Errorf("cannot create the bucket %s of --buckets: %w", name, err)
		}
	}
	s.hasBuckets.Store(true)
	return nil
}
