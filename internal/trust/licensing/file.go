package licensing

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"time"

	"tiercel/cluster/license"
	"tiercel/cluster/license/signed"
	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/internal/version"
	"tiercel/messages"
)

// File holds the text of --license and the trusted key.
type File struct {
	Keys signed.Keys
	text string // of --license, verified; empty: none
}

// Read reads and verifies --license before anything starts, so that an invalid file is reported immediately. An
// expired licence is accepted, because the node must still serve its data.
func Read(file string) (File, error) {
	keys, err := signed.KeysOf(version.LicenseKey)
	if err != nil || file == "" {
		return File{Keys: keys}, err
	}
	const op = "read the licence"
	f, err := os.Open(file)
	if err != nil {
		return File{}, model.Errorf(model.CodeInvalidArgument, op, "--license %s cannot be read: %w", file, err)
	}
	defer func() { _ = f.Close() }() // it was only read
	text, err := io.ReadAll(io.LimitReader(f, signed.MaxTextBytes+1))
	if err != nil {
		return File{}, model.Errorf(model.CodeInvalidArgument, op, "--license %s cannot be read: %w", file, err)
	}
	if _, err := keys.Verify(string(text)); err != nil {
		why := err.Error()
		var e *model.Error
		if errors.As(err, &e) {
			why = e.Message
		}
		return File{}, model.Errorf(model.CodeInvalidArgument, op, "--license %s: %s", file, why).
			With(model.DetailReason, signed.Reason(err))
	}
	return File{Keys: keys, text: string(text)}, nil
}

// ExplainRefusal extends a license_denied refusal to join: it says whether the node's own --license would help. A node
// cannot install its licence before it has joined, so the operator must.
func (l File) ExplainRefusal(refusal error, file string, now time.Time) error {
	var e *model.Error
	if l.text == "" || !errors.As(refusal, &e) || e.Code != model.CodeLicenseDenied {
		return refusal
	}
	own, err := l.Keys.Verify(l.text)
	if err != nil {
		return refusal // it was verified at the start
	}
	with := *e
	var no *model.Error
	switch {
	// The empty cluster id skips the check whether the licence is for this cluster, which the node has not joined.
	case errors.As(own.CheckValid(now, ""), &no):
		with.Message += fmt.Sprintf(". The licence of --license %s is no help: %s", file, no.Message)
	// The details of the refusal say what the cluster's licence lacks.
	case license.Of(own.Facts()).Allows(e.Details):
		with.Message += fmt.Sprintf(". The licence %s of --license %s (%s) allows it, but a node installs its "+
			"licence only once it is in the cluster: "+
			"run 'tiercel license install %s --server http://HOST:PORT', with the --http address of a node of the "+
			"cluster, then start this node again",
			own.ID, file, own.Level, file)
	default:
		with.Message += fmt.Sprintf(". The licence %s of --license %s (%s) does not allow it either", own.ID,
			file, own.Level)
	}
	return &with
}

// Initial returns the command that installs --license in a new cluster, or nil if there is no valid licence.
func (l File) Initial(cluster model.ClusterID, now time.Time, log *slog.Logger) *messages.SetLicense {
	if l.text == "" {
		return nil
	}
	// Set only builds the command. A new cluster has no earlier licence to pass.
	set, err := l.Keys.Set(l.text, now, string(cluster), nil)
	if err != nil {
		log.Warn("the licence given with --license is not used", "error", err)
		return nil
	}
	return set
}

// Retries while the master cannot take a licence.
const (
	offerTries = 20
	offerPause = 3 * time.Second
)

// Cluster installs a licence (internal/data/edge).
type Cluster interface {
	InstallLicense(ctx context.Context, text string, ifNewer bool) (info *messages.LicenseInfo, kept bool, err error)
}

// Offer proposes the licence of --license, if it is newer than the cluster's.
func (l File) Offer(ctx context.Context, e env.Env, cluster Cluster, log *slog.Logger) {
	for range offerTries {
		info, kept, err := cluster.InstallLicense(ctx, l.text, true)
		switch {
		case ctx.Err() != nil:
			return
		// The cluster's licence is at least as new, and stays.
		case err == nil && kept:
			return
		case err == nil:
			log.Info("the licence given with --license is installed", "license", info.GetLicense().GetId(),
				"level", info.GetLevel())
			return
		// An error with a reason counts as a rejection of the licence itself, so it is not retried.
		case signed.Reason(err) != "":
			log.Warn("the licence given with --license was not installed", "error", err)
			return
		}
		if !e.Sleep(ctx, offerPause) {
			return
		}
	}
	log.Warn(
		"the licence given with --license could not be offered to a master; install it with 'tiercel license install'")
}
