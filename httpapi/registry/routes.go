package registry

import (
	"regexp"
	"strings"

	"tiercel/cluster/image"
	"tiercel/cluster/model"
	"tiercel/httpapi/files"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/internal/data/images"
)

// Prefix is where the endpoint begins. Clients allow no other path.
const Prefix = "/v2/"

const tokenPath = Prefix + "token"

// Class says what a request needs, and which handler answers it.
type Class uint8

// The classes.
const (
	Ping   Class = iota // clients learn from it how to authenticate, and check a login with it
	Token               // the exchange of a password for a bearer token
	Pull                // any other read
	Reject              // any other method. The error depends only on the request, so it needs no token
	Classes
)

var classes = [Classes]struct {
	needs request.Need
	serve func(*request.Call) error
}{
	Ping:   {request.NeedPublic, ping},
	Token:  {request.NeedPublic, issueToken},
	Pull:   {request.NeedPublic, pull},
	Reject: {request.NeedNothing, reject},
}

// ClassOf returns the class of a request. path is as on the wire.
func ClassOf(method string, path []byte) Class {
	switch {
	case method != "GET" && method != "HEAD":
		return Reject
	case string(path) == Prefix:
		return Ping
	case string(path) == tokenPath:
		return Token
	}
	return Pull
}

// Route returns the route of a class, without its method, pattern and metrics.
func (class Class) Route() request.Route {
	route := request.Route{
		Needs: classes[class].needs, Serve: classes[class].serve, AppendError: appendError, Credentials: credentials,
	}
	if class == Reject {
		route.Expect = reject // before a client sends a layer
	}
	return route
}

func ping(c *request.Call) error {
	if err := c.RequireToken(); err != nil {
		return err
	}
	setVersion(c)
	return c.AnswerValue(struct{}{})
}

// setVersion sets the header by which Docker's clients recognize a registry.
func setVersion(c *request.Call) {
	c.HTTP.Response.Header.Set("Docker-Distribution-Api-Version", "registry/2.0")
}

func reject(c *request.Call) error {
	// containerd tries OAuth 2 first. Only after a 404 does it always try the GET that is served.
	if string(c.Path) == tokenPath {
		return unsupported(model.CodeNotFound, "get a token with GET and basic authentication")
	}
	c.HTTP.Response.Header.Set("Allow", "GET, HEAD")
	return unsupported(model.CodeMethodNotAllowed, "Tiercel serves releases as images, and accepts no pushes or "+
		"deletions; publish with 'tiercel put DIR PATH --release NAME' or push_to_hub")
}

// pullPath matches the paths of the class Pull. A repository may have segments such as "blobs", so the last ones count.
var pullPath = regexp.MustCompile(`^` + Prefix + `(.+)/(manifests|blobs|tags)/([^/]+)$`)

// call is a request for one repository.
type call struct {
	*request.Call
	images     images.Service
	repository string
	directory  string // set by authorize
}

func pull(rc *request.Call) error {
	setVersion(rc)
	rc.HTTP.Response.Header.Set("Cache-Control", "no-store")
	// Some clients escape the colon of a digest.
	path := strings.NewReplacer("%3A", ":", "%3a", ":").Replace(string(rc.Path))
	m := pullPath.FindStringSubmatch(path)
	if m == nil || (m[2] == "tags" && m[3] != "list") {
		return unsupported(model.CodeNotFound,
			"%q is not served: Tiercel has only the manifests, blobs and tags of images", parse.Clip(path))
	}
	if !image.IsRepository(m[1]) {
		return failure(codeNameInvalid, model.CodeInvalidArgument,
			"%q is no repository: write it in lower case; %s", parse.Clip(m[1]), image.NameRule)
	}
	c := &call{Call: rc, images: images.Service{Service: files.Releases(rc)}, repository: m[1]}
	switch m[2] {
	case "manifests":
		return c.sendManifest(m[3])
	case "blobs":
		return c.sendBlob(m[3])
	}
	return c.sendTags()
}
