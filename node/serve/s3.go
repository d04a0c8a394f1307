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

// listenS3 opens the port of the S3 interface. It leaves s.s3Listener nil if S3 is off, or stays off because the
// default port is taken.
func (s *serving) listenS3() (err error) {
	if s.cfg.S3 == "" { // --s3 off
		return nil
	}
	s.s3Listener, err = net.Listen("tcp", s.cfg.S3)
	if err == nil {
		return nil
	}

	// The default port may belong to another node of this machine, and this node then starts without S3. That also
	// applies to an explicit --s3 that equals config.DefaultS3. With any other --s3, a failure is an error.
	if s.cfg.S3IsDefault() && errors.Is(err, syscall.EADDRINUSE) {
		s.log.Warn("this node answers no S3 requests, because the default port is taken; give it one with --s3",
			"address", s.cfg.S3)
		return nil
	}
	return model.Errorf(model.CodeUnavailable, "listen",
		"--s3 %s cannot be used: %s; choose another with --s3, or say --s3 off", s.cfg.S3, listenProblem(err))
}

// s3InReadyLine returns the S3 address as it ends the line that Run prints when the node is ready, or "" without S3.
func (s *serving) s3InReadyLine() string {
	if s.s3Listener == nil {
		return ""
	}
	return " s3=" + s.s3Listener.Addr().String()
}

// openNodeKeys implements s3.Keys for an open node. S3 clients sign their requests even if the server needs no
// credentials, so such a node accepts a few well-known keys.
type openNodeKeys struct{}

// Key accepts only access.DefaultKeys. Each of them is its own secret key, and stands for the anonymous admin.
func (openNodeKeys) Key(accessKey string, _ time.Time) (secret string, who *model.Principal, err error) {
	if !slices.Contains(access.DefaultKeys, accessKey) {
		return "", nil, model.Errorf(model.CodeUnauthenticated, "authenticate",
			"without --auth-tokens the access key and the secret key are both %s", access.DefaultKeys[0])
	}
	return accessKey, &model.Anonymous, nil
}

// HasPrincipal reports whether a bucket policy can name a principal. An open node has only one, in every tenant.
func (openNodeKeys) HasPrincipal(_, name string) bool { return name == model.Anonymous.Name }

// serveS3 serves the S3 port until the HTTP server is shut down or the listener fails. Both ports share that server's
// TLS settings and its limits on connections and requests.
func (s *serving) serveS3() error {
	// STS issues temporary credentials in exchange for a key, also on an open node. Only a node with authentication
	// also issues them for an OpenID Connect token.
	var keys s3.Keys = openNodeKeys{}
	stsSessions := &sts.Sessions{Sealer: s.sealer, Rows: s.identity}
	if s.cfg.Authenticates() {
		keys = s.identity
		stsSessions.WebIdentity = s.issuers.Principals
	}
	stsSessions.Keys = keys.Key

	server := s3.New(s3.Config{
		Store: s.client, Domain: s.cfg.S3Domain, Log: s.log, Keys: keys, Sessions: stsSessions, Changes: s.changes,

		// The node's other interfaces use the same bucket policies, release leases and mirror.
		Buckets: s.policies, Leases: s.http.Leases(), Mirror: s.mirror,

		// All interfaces share one audit log; see audit.go.
		Audit: s.auditS3, AdmitAudit: s.admitS3, Refused: s.refusedS3, WithAuthor: s.withS3Author, Watched: s.watched,
	})
	return s.http.ServeProtocol(s.s3Listener, "s3", server)
}

// createBuckets is the task that creates the missing buckets of --buckets, once the node has a master. After an error,
// its supervisor runs it again. The node's startup probe fails until it has succeeded.
func (s *serving) createBuckets(ctx context.Context, _ env.Env) error {
	for _, name := range s.cfg.Buckets {
		err := s.createBucketIfMissing(ctx, name)
		// Several nodes may start with the same --buckets. A failed precondition means that the bucket exists by now.
		if err != nil && model.CodeOf(err) != model.CodePreconditionFailed {
			return fmt.Errorf("cannot create the bucket %s of --buckets: %w", name, err)
		}
	}
	s.hasBuckets.Store(true)
	return nil
}

// createBucketIfMissing creates an empty bucket in the default tenant. It never changes an existing one. It returns
// precondition_failed if the bucket is created concurrently.
func (s *serving) createBucketIfMissing(ctx context.Context, name string) error {
	// Read first, so that a restart with existing buckets needs no write, and also works while the disks are full. One
	// result is enough, because a name sorts before all longer names that begin with it.
	page, err := messages.Ask(ctx, s.client, model.DefaultTenant, &messages.BucketsQuery{NamePrefix: name, Limit: 1})
	if err != nil {
		return err
	}
	if page.Bucket(name) != nil {
		return nil
	}

	mustNotExist := new(uint64) // the condition "at version 0"
	return s.client.ChangeBucket(ctx, &messages.ChangeBucket{
		Tenant: model.DefaultTenant, Name: name, Row: &messages.BucketRow{}, IfVersion: mustNotExist,
	})
}
