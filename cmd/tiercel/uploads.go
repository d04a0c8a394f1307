package main

import (
	"fmt"
	"text/tabwriter"

	tiercel "tiercel/clients/go"
	"tiercel/cmd/tiercel/internal/config"
	"tiercel/httpapi/api"
)

func (a *app) uploadsCommand() *command {
	cmd := a.tenantVerb(&command{
		Use:   "uploads",
		Short: "List unfinished uploads, or abort one",
		Long: `Lists the uploads that were begun and not completed, for example by an interrupted
'tiercel put'. Their parts count for the quota. An upload that gets no part for a week
is removed (the setting uploads.expire_after_seconds). S3 clients list their own uploads.`,
		Example: "  tiercel uploads",
		Args:    wantArgs(0, 0, ""),
	}, a.listUploads)
	cmd.AddCommand(a.tenantVerb(&command{
		Use:     "abort UPLOAD",
		Short:   "Abort an upload and free its space",
		Long:    "Deletes the parts of an unfinished upload. A file that exists at its path stays as it is.",
		Example: "  tiercel uploads abort up0123456789abcdef0123456789abcdef-131",
		Args:    wantArgs(1, 1, "one UPLOAD"),
	}, func(c *command, conn *tiercel.Client, r *remote, args []string) error {
		if err := conn.AbortUpload(c.Context(), args[0]); err != nil {
			return err
		}
		if r.output == "json" {
			return a.printJSON(map[string]string{"aborted": args[0]})
		}
		_, err := fmt.Fprintln(a.stdout, "aborted", args[0])
		return err
	}))
	return cmd
}

func (a *app) listUploads(c *command, conn *tiercel.Client, r *remote, _ []string) error {
	list := api.UploadList{Uploads: []api.Upload{}}
	for u, err := range conn.Uploads(c.Context()) {
		if err != nil {
			return err
		}
		list.Uploads = append(list.Uploads, u)
	}
	if r.output == "json" {
		return a.printJSON(list)
	}
	if len(list.Uploads) == 0 {
		_, err := fmt.Fprintln(a.stdout, "no upload is under way")
		return err
	}
	t := tabwriter.NewWriter(a.stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "UPLOAD\tSTARTED\tARRIVED\tPATH")
	for _, u := range list.Uploads {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\n", u.UploadID, u.StartedAt, config.FormatBytes(u.SizeBytes), u.Path)
	}
	return t.Flush()
}
