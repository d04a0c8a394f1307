package main

import (
	"context"
	"fmt"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

func (a *app) pauseLinkCommand() *command {
	return a.namedLinkCommand(&command{
		Use:     "pause LINK",
		Short:   "Pause a link",
		Long:    "Stops sending in both directions. Changes are remembered, and sent after 'tiercel link resume'.",
		Example: "  tiercel link pause west",
	}, func(ctx context.Context, r *linkRun) error { return r.show(r.conn.ChangeLink(ctx, r.name, "pause")) })
}

func (a *app) resumeLinkCommand() *command {
	return a.namedLinkCommand(&command{
		Use:     "resume LINK",
		Short:   "Continue a paused link",
		Long:    "Continues a paused link where it has stopped.",
		Example: "  tiercel link resume west",
	}, func(ctx context.Context, r *linkRun) error { return r.show(r.conn.ChangeLink(ctx, r.name, "resume")) })
}

func (a *app) compareLinkCommand() *command {
	return a.namedLinkCommand(&command{
		Use:   "compare LINK",
		Short: "Check that both clusters have the same files",
		Long: `Compares all linked paths in the catalogs of both clusters, and waits for the result and for
all earlier changes to arrive. The link repairs the differences, except that it leaves
files alone that only the target has. The exit status is 1 if there were differences, or if
files are held. It reads no content; 'tiercel scrub' does that in each cluster.`,
		Example: "  tiercel link compare west",
	}, func(ctx context.Context, r *linkRun) error {
		began := time.Now()
		l, err := r.await(ctx, "compare", func(l api.Link) bool {
			arrived := l.Backlog.Files == 0 || l.CompleteUntil != nil && l.LagSeconds < time.Since(began).Seconds()
			return !l.Comparing && l.Comparison != nil && (arrived || l.Held > 0 || l.Comparison.Differences > 0)
		})
		if err != nil {
			return err
		}
		description := describeComparison(l.Comparison)
		if l.Backlog.Files > 0 {
			description += "; not sent yet: " + describeAmount(l.Backlog)
		}
		switch err := r.result(l, description, nil); {
		case err != nil:
			return err
		case l.Comparison.Differences > 0:
			return reported(model.CodeConflict, "%s", description)
		case l.Held > 0:
			return model.Errorf(model.CodeConflict, "", "%s cannot be sent; see 'tiercel link files %s'",
				counted(int(l.Held), "file"), l.Name)
		}
		return nil
	})
}

func (a *app) switchLinkCommand() *command {
	return a.namedLinkCommand(&command{
		Use:   "switch LINK",
		Short: "Reverse a healthy link without losing a write",
		Long: `The source stops taking writes and sends what is left; then the target becomes the source.
Run it in either cluster; it waits for the end. If the connection is lost meanwhile,
neither cluster takes writes until it is back, or until you run 'tiercel link promote' in
one.`,
		Example: "  tiercel link switch west",
	}, func(ctx context.Context, r *linkRun) error {
		l, err := r.await(ctx, "switch", func(l api.Link) bool { return !l.Switching })
		return r.result(l, "this cluster is now the "+describeRole(l), err)
	})
}

func (a *app) promoteLinkCommand() *command {
	return a.namedLinkCommand(&command{
		Use:   "promote LINK",
		Short: "Take writes in this cluster because the source is lost",
		Long: `Immediately makes this cluster the source, without contacting the other one, and prints
the time up to which it has all changes. When the old source returns, it becomes the
target and delivers its unsent changes. If both clusters run, use 'tiercel link switch'.`,
		Example: "  tiercel link promote west --server https://west-1.example:8880",
	}, func(ctx context.Context, r *linkRun) error {
		l, err := r.conn.ChangeLink(ctx, r.name, "promote")
		description := "this cluster is the " + describeRole(l)
		if l.Promoted {
			description += "\nit was promoted " + describePromotion(l)
		}
		if l.Backlog.Files > 0 {
			description += "\nnot delivered at the last contact: " + describeAmount(l.Backlog)
		}
		return r.result(l, description, err)
	})
}

// await requests an action and waits for it to finish. It fails if the link is paused, or disconnected for --timeout.
func (r *linkRun) await(ctx context.Context, action string, done func(api.Link) bool) (api.Link, error) {
	l, err := r.conn.ChangeLink(ctx, r.name, action)
	if err == nil && !done(l) && !l.Paused && !r.quiet {
		r.printError(fmt.Sprintf("waiting for the link, which is %s; Ctrl-C ends only the wait", l.State))
	}
	for connected := time.Now(); err == nil && !done(l); l, err = r.conn.Link(ctx, r.name) {
		switch {
		case l.Paused:
			return l, model.Errorf(model.CodeConflict, "",
				"the link is paused; it will %s after 'tiercel link resume %s'", action, r.name)
		case l.Error == nil:
			connected = time.Now()
		case time.Since(connected) > r.timeout:
			return l, model.Errorf(model.CodeUnavailable, "",
				"the link is disconnected, and will %s when it has contact again: %s", action, *l.Error)
		}
		select {
		case <-ctx.Done():
			return l, ctx.Err()
		case <-time.After(250 * time.Millisecond):
		}
	}
	return l, err
}
