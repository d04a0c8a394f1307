package files

import (
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
)

func uploadsCommand() *cli.Command {
	return cli.Tenant(&cli.Command{
		Use:   "uploads",
		Short: "List unfinished uploads, or abort one",
		Long: `Lists the uploads that were begun and not completed, for example by an interrupted
'tiercel put'. Their parts count for the quota. An upload that gets no part for a week
is removed (the setting uploads.expire_after_seconds). S3 clients list their own uploads.`,
		Example: "  tiercel uploads",
	}, listUploads, cli.Tenant(&cli.Command{
		Use:     "abort UPLOAD",
		Short:   "Abort an upload and free its space",
		Long:    "Deletes the parts of an unfinished upload. A file that exists at its path stays as it is.",
		Example: "  tiercel uploads abort up0123456789abcdef0123456789abcdef-131",
	}, func(c *cli.Call) error {
		err := c.Conn.AbortUpload(c.Context(), c.Args[0])
		return c.Result(map[string]string{"aborted": c.Args[0]}, err, "aborted %s\n", c.Args[0])
	}))
}

func listUploads(c *cli.Call) error {
	uploads, err := cli.Collect(c.Conn.Uploads(c.Context()))
	if err != nil || c.JSON || len(uploads) == 0 {
		return c.Result(api.UploadList{Uploads: uploads}, err, "no uploads are in progress\n")
	}
	for row, u := range cli.Table(c, "UPLOAD\tSTARTED\tARRIVED\tPATH", uploads) {
		row(u.UploadID, u.StartedAt, cli.Bytes(u.SizeBytes), u.Path)
	}
	return nil
}
