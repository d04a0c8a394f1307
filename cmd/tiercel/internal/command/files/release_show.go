package files

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
)

// shownRelease is the output of release show.
type shownRelease struct {
	api.Release
	Image api.Image `json:"image"`
}

func showReleaseCommand() *cli.Command {
	var build bool
	cmd := cli.Tenant(&cli.Command{
		Use:   "show PATH [RELEASE]",
		Short: "Show a release, and its pinned reference as a container image",
		Long: `Shows a release of the directory PATH, by default the current one.

Container runtimes can pull each release as an image. Its digest needs one pass over the files.
The first pull starts that pass, and so does --build-image, which also waits for its end.`,
		Example: "  tiercel release show /models/llm\n  tiercel release show /models/llm v2 --build-image",
	}, func(c *cli.Call) error {
		ref := api.LatestRelease
		if len(c.Args) > 1 {
			ref = c.Args[1]
		}
		shown, err := findRelease(c, c.Args[0], ref)
		if err == nil && build {
			shown.Image, err = buildImage(c, shown.Release)
		}
		return c.Show(shown, err, func() { printRelease(c, shown) })
	})
	cmd.Flags().BoolVar(&build, "build-image", false, "compute the digest of the image if it has none, and wait for it")
	return cmd
}

func findRelease(c *cli.Call, dir, ref string) (shown shownRelease, err error) {
	// The server resolves the ref. The list then has the rest of that release.
	if shown.Image, err = c.Conn.Image(c.Context(), dir, ref); err != nil {
		return shown, err
	}
	list, err := c.Conn.Releases(c.Context(), dir)
	if err != nil {
		return shown, err
	}
	// Releases that differ only in their names have the same id, so prefer the one that has the ref.
	for _, r := range list.Releases {
		hasRef := r.Name == ref || slices.Contains(r.Tags, ref) || slices.Contains(r.Branches, ref) ||
			(r.Current && ref == api.LatestRelease)
		if r.ID == shown.Image.Release && (hasRef || shown.ID == "") {
			shown.Release = r
		}
	}
	if shown.ID == "" {
		return shown, model.Errorf(model.CodeNotFound, "show release",
			"the release %s of %s has been deleted", ref, dir)
	}
	return shown, nil
}

func buildImage(c *cli.Call, r api.Release) (api.Image, error) {
	const noteAfter = 2 * time.Second
	noted := c.JSON || c.Quiet
	for began, pause := time.Now(), 100*time.Millisecond; ; pause = min(2*pause, time.Second) {
		image, err := c.Conn.RequestImage(c.Context(), r.Directory, r.ID)
		switch {
		case err == nil && image.State == api.ImageImpossible:
			return image, model.Errorf(model.CodeConflict, "build image",
				"%s cannot be pulled as an image: %s", releaseText(r), image.Problem)
		case err != nil || image.State == api.ImageReady:
			return image, err
		case image.Failure != "":
			return image, model.Errorf(model.CodeUnavailable, "build image", "%s", imageText(image))
		case !noted && time.Since(began) > noteAfter:
			noted = true
			c.Notef("the cluster reads %s once, also if you stop waiting; 'tiercel jobs' shows its progress",
				cli.Bytes(r.SizeBytes))
		}
		if err := cli.Sleep(c.Context(), pause); err != nil {
			return image, err
		}
	}
}

func printRelease(c *cli.Call, r shownRelease) {
	row := cli.RowPrinter(c, len("directory")+1)
	optional := func(name, text string) {
		if text != "" {
			row(name, "%s", text)
		}
	}
	name := cmp.Or(r.Label, r.Name)
	if r.Current {
		name += " (current)"
	}
	row("release", "%s", name)
	row("directory", "%s", r.Directory)
	row("id", "%s", r.ID)
	optional("parent", r.Parent)
	row("created", "%s UTC", r.CreatedAt.Time().UTC().Format(time.DateTime))
	optional("author", r.Author)
	optional("message", strings.Join(strings.Fields(r.Message), " "))
	optional("tags", strings.Join(r.Tags, " "))
	optional("branches", strings.Join(r.Branches, " "))
	row("content", "%s, %s", cli.Count(r.Files, "file"), cli.Bytes(r.SizeBytes))
	row("image", "%s", imageText(r.Image))
}

func imageText(image api.Image) string {
	switch image.State {
	case api.ImageReady:
		return image.Reference
	case api.ImageBuilding:
		if image.Failure != "" {
			return "the cluster keeps trying to compute its digest: " + image.Failure
		}
		return "its digest is being computed; --build-image waits for it"
	case api.ImageImpossible:
		return "none: " + image.Problem
	default:
		return fmt.Sprintf("%s has no digest yet; the first pull or --build-image computes it", image.Repository)
	}
}
