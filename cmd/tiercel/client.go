package main

import (
	"context"
	"iter"

	tiercel "tiercel/clients/go"
)

// clientRun is the body of a command that calls a server through r.conn.
type clientRun func(c *command, r *remote, args []string) error

// clientCommand completes a command that calls a server: it adds the common flags, and makes and closes the client.
func (a *app) clientCommand(cmd *command, run clientRun) *command {
	var r remote
	r.addTo(cmd.Flags())
	cmd.RunE = func(c *command, args []string) error {
		var err error
		if r.options, err = a.clientOptions(c, &r); err != nil {
			return err
		}
		if r.conn, err = newClient(r.options); err != nil {
			return err
		}
		defer r.conn.Close()
		return run(c, &r, args)
	}
	return cmd
}

// tenantCommand is clientCommand for a command that works on the files of a tenant.
func (a *app) tenantCommand(cmd *command, run clientRun) *command {
	aboutFiles(a.clientCommand(cmd, run).Flags())
	return cmd
}

// keepRaw returns the context for one call whose answer is kept in r.raw.
func (r *remote) keepRaw(c *command) context.Context { return tiercel.KeepRaw(c.Context(), &r.raw) }

// orJSON prints the kept answer for --output json, even if this program cannot decode it. Otherwise it returns err.
func (a *app) orJSON(r *remote, err error) error {
	if r.raw == nil || r.output != "json" {
		return err
	}
	return a.printJSON(r.raw)
}

// collect returns all items of a listing. The result is never nil, so that it prints as a JSON list.
func collect[T any](items iter.Seq2[T, error]) ([]T, error) {
	all := []T{}
	for item, err := range items {
		if err != nil {
			return nil, err
		}
		all = append(all, item)
	}
	return all, nil
}
