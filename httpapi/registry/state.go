package registry

import (
	"context"

	"tiercel/cluster/access"
	"tiercel/cluster/image"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/files"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/internal/data/images"
	"tiercel/messages"
)

// ShowImage answers GET /releases/image?directory=&name= with the state of a release's image. It starts no work.
func ShowImage(c *request.Call) error {
	if c.Params["directory"] == "" || c.Params["name"] == "" {
		return parse.BadQuery(`the query parameters "directory" and "name" are required`)
	}
	return answerImage(c, c.Params["directory"], c.Params["name"], images.Service.Of)
}

// RequestImage answers POST /releases/image like ShowImage, after it has queued the image as a first pull does.
func RequestImage(c *request.Call) error {
	f := c.ReadObject("directory", "name")
	dir := f.Text("directory")
	ref := f.Text("name")
	if f.Require(dir != "" && ref != "", `the fields "directory" and "name" are required`); f.Err != nil {
		return f.Err
	}
	return answerImage(c, dir, ref, images.Service.Request)
}

// imageLookup is a method of images.Service.
type imageLookup func(images.Service, context.Context, *messages.Release) (*messages.FoundImage, error)

func answerImage(c *request.Call, dir, ref string, find imageLookup) error {
	// A digest confirms a guess of the content, so it needs the rights of a pull.
	dir = model.AsDirectory(dir)
	if err := c.Authorize(access.DescribeImage, access.Tree, dir); err != nil {
		return err
	}
	service := images.Service{Service: files.Releases(c)}
	r, err := service.Get(c.Context(), dir, ref)
	if err != nil {
		return err
	}
	out := api.Image{Release: r.Id, State: api.ImageImpossible, Repository: image.Repository(dir)}
	if out.Problem, err = whyUnpullable(c, service, r, out.Repository); err != nil {
		return err
	}
	if out.Problem != "" {
		return c.AnswerValue(out)
	}
	found, err := find(service, c.Context(), r)
	if err != nil {
		return err
	}
	hashed, total := found.Row.LayerBytes()
	out.Layers = int64(len(found.Row.GetLayers()))
	out.HashedBytes = int64(hashed)
	out.SizeBytes = int64(total)
	switch out.Problem = found.Row.GetProblem(); {
	case out.Problem != "":
	case found.Row.Finished():
		out.State = api.ImageReady
		out.Digest = found.Row.Digest()
		out.Reference = string(c.HTTP.Host()) + "/" + out.Repository + "@" + out.Digest
	case found.Pending:
		out.State = api.ImageBuilding
		out.Failure = found.Failure
	default:
		out.State = api.ImageAbsent
	}
	return c.AnswerValue(out)
}

// whyUnpullable returns why the caller could not pull a release even if it had its digests, or "".
func whyUnpullable(c *request.Call, service images.Service, r *messages.Release, repository string) (string, error) {
	switch {
	case repository == "":
		return image.NameRule, nil
	case r.Partial():
		return "it is only partly mirrored; fetch its other files through /hub", nil
	}
	_, err := service.Directory(c.Context(), repository, readable(c))
	if model.ReasonOf(err) == images.ReasonAmbiguous {
		return parse.MessageOf(err), nil
	}
	return "", err
}

// readable returns the test for the directories among which the name of a repository is resolved.
func readable(c *request.Call) func(dir string) bool {
	return func(dir string) bool { return c.May(access.Inspect, access.Tree, dir) }
}
