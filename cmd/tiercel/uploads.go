package main

import (
	"fmt"

	"tiercel/cmd/tiercel/internal/config"
	"tiercel/httpapi/api"
)

func (a *app) uploadsCommand() *command {
	cmd := a.tenantCommand(&command{
		Use:   "uploads",
		Short: "List unfinished uploads, or abort one",
		Long: `Lists the uploads that were begun and not completed, for example by an interrupted
'tiercel put'. Their parts count for the quota. An upload that gets no part for a week
is removed (the setting uploads.expire_after_seconds). S3 clients list their own uploads.`,
		Example: "  tiercel uploads",
		Args:    wantArgs(0, 0, ""),
	}, a.listUploads)
	cmd.AddCommand(a.tenantCommand(&command{
		Use:     "abort UPLOAD",
		Short:   "Abort an upload and free its space",
		Long:    "Deletes the parts of an unfinished upload. A file that exists at its path stays as it is.",
		Example: "  tiercel uploads abort up0123456789abcdef0123456789abcdef-131",
		Args:    wantArgs(1, 1, "one UPLOAD"),
	}, func(c *command, r *remote, args []string) error {
		if err := r.conn.AbortUpload(c.Context(), args[0]); err != nil {
			return err
		}
		return a.printResult(r.output, map[string]string{"aborted": args[0]}, "aborted %s\n", args[0])
	}))
	return cmd
}

func (a *app) listUploads(c *command, r *remote, _ []string) error {
	uploads, err := collect(r.conn.Uploads(c.Context()))
	if err != nil {
		return err
	}
	if r.output == "json" {
		return a.printJSON(api.UploadList{Uploads: uploads})
	}
	if len(uploads) == 0 {
		_, err := fmt.Fprintln(a.stdout, "no upload is under way")
		return err
	}
	t := newTable(a.stdout, "UPLOAD\tSTARTED\tARRIVED\tPATH")
	for _, u := range uploads {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\n", u.UploadID, u.StartedAt, config.FormatBytes(u.SizeBytes), u.Path)
	}
	return t.Flush()
}
