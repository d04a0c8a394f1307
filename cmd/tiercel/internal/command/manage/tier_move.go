package manage

import (
	"errors"
	"fmt"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
)

func moveTierCommand() *cli.Command {
	var recursive bool
	cmd := cli.Tenant(&cli.Command{
		Use:   "move TIER PATH…",
		Short: "Move existing files to another tier",
		Long: `Moves each PATH to TIER: 1 (critical), 2 (important) or 3 (rebuildable). With -r every file
whose path begins with PATH. The content is copied to volumes of that tier; versions and
readers are not disturbed. Files that cannot be moved are reported, and the others are still
moved. The tier of new files is chosen by the prefix table, which 'tiercel storage tier set'
changes.`,
		Example: `  tiercel storage tier move 2 /models/old.bin
  tiercel storage tier move 3 -r /datasets/2024/`,
	}, func(c *cli.Call) error {
		tier, err := tierArgument(c.Args[0])
		if err != nil {
			return err
		}
		var sum api.Retiered
		for _, path := range c.Args[1:] {
			if err := moveTier(c, path, recursive, tier, &sum); err != nil {
				return err
			}
		}
		return reportTierMove(c, tier, &sum)
	})
	cmd.Flags().BoolVarP(&recursive, "recursive", "r", false, "every file whose path begins with PATH")
	return cli.Writes(cmd)
}

// moveTier moves one path or prefix, and repeats the request until the server is done.
func moveTier(c *cli.Call, path string, recursive bool, tier int, sum *api.Retiered) error {
	kind := "path"
	check := model.CheckPath
	request := api.RetierRequest{Path: path, Tier: tier}
	if recursive {
		kind = "prefix"
		check = model.CheckPrefix
		request = api.RetierRequest{Prefix: path, Tier: tier}
	}
	invalid := check(path)
	if invalid == nil && path == "" {
		invalid = errors.New("it is empty")
	}
	if invalid != nil {
		return cli.Usagef("%q is not a %s: %s", path, kind, tiercel.Message(invalid))
	}
	for {
		done, err := c.Conn.Retier(c.Context(), request)
		if !recursive && model.CodeOf(err) == model.CodeNotFound {
			if holds, failed := c.Conn.Holds(c.Context(), path); failed == nil && holds {
				return model.Errorf(model.CodeNotFound, "tier move",
					"there is no file %s, but there are files below it; -r %s/ moves them all", path, path)
			}
		}
		if err != nil {
			return err
		}
		sum.Moved += done.Moved
		sum.MovedBytes += done.MovedBytes
		sum.Unchanged += done.Unchanged
		sum.Failed = append(sum.Failed, done.Failed...)
		if done.Next == "" {
			return nil
		}
		request.After = done.Next
	}
}

func reportTierMove(c *cli.Call, tier int, sum *api.Retiered) error {
	err := c.Show(sum, nil, func() {
		for _, f := range sum.Failed {
			c.Notef("%s: %s (%s)", f.Path, f.Message, f.Code)
		}
		if !c.Quiet {
			fmt.Fprintf(c, "moved %s, %s, to tier %d; %d were there already\n", cli.Count(sum.Moved, "file"),
				cli.Bytes(sum.MovedBytes), tier, sum.Unchanged)
		}
	})
	if err != nil || len(sum.Failed) == 0 {
		return err
	}
	first := sum.Failed[0]
	return cli.Reported(model.Code(first.Code),
		"%s could not be moved; the first: %s: %s", cli.Count(len(sum.Failed), "file"), first.Path, first.Message)
}
