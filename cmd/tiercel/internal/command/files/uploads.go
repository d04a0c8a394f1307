package files

import (
	"fmt"
	"strings"

	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
)

func uploadsCommand() *cli.Command {
	return cli.Tenant(&cli.Command{
		Use:   "uploads",
		Short: "List unfinished uploads, or abort one",
		Long: `Lists the uploads that were begun and not completed, for example by an interrupted
'tiercel put'. Their parts count for the quota. An upload that gets no part for a week
is removed (the setting uploads.expire_after_seconds). S3 clients list their own uploads.

It also lists your staging areas, which hold the files of a push, an import or a release until
they are published. These count for the quota and expire in the same way. An admin sees all.`,
		Example: "  tiercel storage uploads",
	}, listUploads, cli.Tenant(&cli.Command{
		Use:   "abort UPLOAD",
		Short: "Abort an upload and free its space",
		Long: `Deletes the parts of an unfinished upload. A file that exists at its path stays as it is.
If UPLOAD is the path of a staging area, its files are deleted, and a push that needs them fails.`,
		Example: "  tiercel storage uploads abort up0123456789abcdef0123456789abcdef-131",
	}, func(c *cli.Call) error {
		abort := c.Conn.AbortUpload
		if strings.HasPrefix(c.Args[0], "/") {
			abort = c.Conn.Discard
		}
		err := abort(c.Context(), c.Args[0])
		return c.Result(map[string]string{"aborted": c.Args[0]}, err, "aborted %s\n", c.Args[0])
	}))
}

func listUploads(c *cli.Call) error {
	uploads, err := cli.Collect(c.Conn.Uploads(c.Context()))
	if err != nil {
		return err
	}
	areas, err := c.Conn.Stagings(c.Context())
	if model.CodeOf(err) == model.CodePermissionDenied { // only writers see staging areas
		areas = []string{}
		err = nil
	}
	if err != nil || c.JSON || len(uploads)+len(areas) == 0 {
		return c.Result(struct {
			api.UploadList
			Areas []string `json:"staging_areas"`
		}{api.UploadList{Uploads: uploads}, areas}, err, "no uploads are in progress\n")
	}
	if len(uploads) > 0 {
		for row, u := range cli.Table(c, "UPLOAD\tSTARTED\tARRIVED\tPATH", uploads) {
			row(u.UploadID, u.StartedAt, cli.Bytes(u.SizeBytes), u.Path)
		}
	}
	if len(areas) == 0 {
		return nil
	}
	if len(uploads) > 0 {
		fmt.Fprintln(c)
	}
	for row, area := range cli.Table(c, "STAGING AREA\tHOLDS", areas) {
		row(area, stagedContent(area))
	}
	return nil
}

// stagedContent describes the files of a staging area.
func stagedContent(area string) string {
	if !model.InPrivateStaging(area) {
		return "an unpublished release or import"
	}
	return "an unfinished push"
}
