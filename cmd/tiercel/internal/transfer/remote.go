package transfer

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"path"
	"strings"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
)

// RemoveOptions configures Remove.
type RemoveOptions struct {
	Jobs      int
	Recursive bool // everything below each path too
	Force     bool // ignore missing paths
	All       bool // allows removing "/", which is everything
}

// Remove deletes paths. The error is ErrUsage.
func Remove(ctx context.Context, c *tiercel.Client, paths []string, o RemoveOptions) (Summary, error) {
	for _, p := range paths {
		if err := checkRemote(p, model.CheckStoredPath); err != nil {
			return Summary{}, err
		}
		switch {
		case strings.HasSuffix(p, "/") && !o.Recursive:
			return Summary{}, usagef("%s is a directory; to remove everything below it, add -r", p)
		case p == "/" && !o.All:
			return Summary{}, usagef("this would remove every file of the tenant; add --all if that is meant")
		}
	}
	run, t := newTally(ctx)
	for _, p := range paths {
		removed, err := removeOne(run, c, p, o, t)
		if err == nil && !removed && !o.Force {
			err = noFile(run, c, "rm", p, o.Recursive)
		}
		if err != nil {
			t.fail(p, err)
		}
	}
	return t.summary(ctx), nil
}

// removeOne removes the file p and, with Recursive, all files below it. It reports whether any existed.
func removeOne(ctx context.Context, c *tiercel.Client, p string, o RemoveOptions, t *tally) (bool, error) {
	anything := false
	if !strings.HasSuffix(p, "/") {
		switch err := deletePath(ctx, c, p); {
		case err == nil:
			anything = true
			t.done(0)
		case model.CodeOf(err) != model.CodeNotFound:
			return false, err
		}
	}
	if !o.Recursive {
		return anything, nil
	}
	err := forEach(ctx, o.Jobs, flagNonEmpty(&anything, c.List(ctx, strings.TrimSuffix(p, "/")+"/", "")),
		func(e tiercel.Entry) {
			switch err := c.DeleteIf(ctx, e.File.Path, e.File.ETag); {
			case err == nil:
				t.done(0)
			case !isSuperseded(err):
				t.fail(e.File.Path, err)
			}
		})
	return anything, err
}

// deletePath deletes the file that is at a path now. The condition keeps a request that a stalled node applies late
// from deleting a newer file.
func deletePath(ctx context.Context, c *tiercel.Client, path string) error {
	info, err := c.Head(ctx, path)
	switch code := model.CodeOf(err); {
	case code == model.CodeNotFound:
		return err
	case err != nil: // the caller may have the right to delete the file, but not the right or the key to read it
		return c.Delete(ctx, path)
	}
	if err := c.DeleteIf(ctx, path, info.ETag); !isSuperseded(err) {
		return err
	}
	return nil
}

// isSuperseded reports whether DeleteIf has failed because another client has deleted or replaced the file first.
func isSuperseded(err error) bool {
	code := model.CodeOf(err)
	return code == model.CodeNotFound || code == model.CodePreconditionFailed
}

// flagNonEmpty sets anything once the sequence yields.
func flagNonEmpty(anything *bool, entries iter.Seq2[tiercel.Entry, error]) iter.Seq2[tiercel.Entry, error] {
	return func(yield func(tiercel.Entry, error) bool) {
		for e, err := range entries {
			*anything = *anything || err == nil
			if !yield(e, err) {
				return
			}
		}
	}
}

// noFile returns not_found for p, with a hint if p is a directory.
func noFile(ctx context.Context, c *tiercel.Client, op, p string, recursive bool) error {
	// This lookup only improves the message, so its error is ignored.
	if holds, err := c.Holds(ctx, p); err == nil && holds && !recursive {
		return model.Errorf(model.CodeNotFound, op+" "+p,
			"there is no such file, but there are files below it; -r takes them all")
	}
	return model.Errorf(model.CodeNotFound, op+" "+p, "there is no such file")
}

// RelocateOptions configures Relocate.
type RelocateOptions struct {
	Jobs      int
	Recursive bool
	Overwrite bool
	Copy      bool // leave the source
}

// Relocate moves or copies files on the server, with the same naming rules as Put and Get. A recursive operation
// handles each file in a separate step. The error is ErrUsage.
func Relocate(ctx context.Context, c *tiercel.Client, from, to string, o RelocateOptions) (Summary, error) {
	if err := errors.Join(checkRemote(from, model.CheckStoredPath), checkRemote(to, model.CheckPath)); err != nil {
		return Summary{}, err
	}
	if strings.HasSuffix(from, "/") && !o.Recursive {
		return Summary{}, usagef("%s is a directory; add -r for everything below it", from)
	}
	step := func(ctx context.Context, from, to string, size int64) error {
		if o.Copy {
			return c.Copy(ctx, from, to, size, o.Overwrite)
		}
		return c.Move(ctx, from, to, o.Overwrite)
	}
	target := strings.TrimSuffix(to, "/")
	if strings.HasSuffix(to, "/") && !strings.HasSuffix(from, "/") {
		target = to + path.Base(from)
	}
	run, t := newTally(ctx)
	clashes := newClashes(c)
	if !o.Recursive {
		info, err := c.Head(run, from)
		if err == nil {
			// As with mv, a target that is an existing directory receives the file under its own name.
			target, err = t.into(run, c, target, path.Base(from))
		}
		if err == nil {
			err = clashes.check(run, target)
		}
		switch {
		case err == nil:
			err = step(run, from, target, info.SizeBytes)
		case model.CodeOf(err) == model.CodeNotFound:
			err = noFile(run, c, "look up", from, false)
		}
		t.count(from, info.SizeBytes, err)
		return t.summary(ctx), nil
	}
	prefix := strings.TrimSuffix(from, "/") + "/"
	// A file that arrives below the prefix would be listed and taken again.
	if inside := target + "/"; strings.HasPrefix(inside, prefix) || strings.HasPrefix(prefix, inside) {
		return Summary{}, usagef("%s and %s overlap: one is inside the other; use a temporary directory",
			prefix, inside)
	}
	anything := false
	err := forEach(run, o.Jobs, flagNonEmpty(&anything, c.List(run, prefix, "")), func(e tiercel.Entry) {
		rest, ok := strings.CutPrefix(e.File.Path, prefix)
		if !ok {
			t.fail(e.File.Path, fmt.Errorf("the server lists it below %q", prefix))
			return
		}
		err := clashes.check(run, target+"/"+rest)
		if err == nil {
			err = step(run, e.File.Path, target+"/"+rest, e.File.SizeBytes)
		}
		t.count(e.File.Path, e.File.SizeBytes, err)
	})
	if err == nil && !anything {
		err = model.Errorf(model.CodeNotFound, "list "+prefix, "there is nothing below it")
	}
	if err != nil {
		t.fail(prefix, err)
	}
	return t.summary(ctx), nil
}
