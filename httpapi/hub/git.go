package hub

import (
	"bytes"
	"fmt"
	"regexp"

	"github.com/valyala/fasthttp"

	"tiercel/httpapi/request"
)

// gitPath matches the first request of git clone, fetch and push. The groups are the kind and the repository. A name
// has only the characters that the Hugging Face libraries accept, so it is safe in a command and on a terminal.
var gitPath = regexp.MustCompile(`^` + Prefix + `/(?:(datasets)/|models/)?(?:_/)?` +
	`((?:\w[\w.-]*/)?\w[\w.-]*?)(?:\.git)?/info/refs$`)

// gitAdvice takes the endpoint, the repository, the options of hf, and the directory.
const gitAdvice = `Tiercel does not serve Git. Use the Hugging Face CLI instead:
  export HF_ENDPOINT=%[1]s
  export HF_TOKEN=...    # a Tiercel token, if the cluster has tokens
  hf download %[2]s%[3]s --local-dir DIR
  hf upload %[2]s DIR%[3]s
Or download with the Tiercel CLI:
  tiercel get %[4]s DIR --release latest
`

// IsGit reports whether a request comes from Git. No other client sends the parameter "service".
func IsGit(ctx *fasthttp.RequestCtx) bool {
	return ctx.IsGet() && bytes.HasPrefix(ctx.URI().QueryString(), []byte("service=git-")) &&
		bytes.HasSuffix(ctx.URI().PathOriginal(), []byte("/info/refs"))
}

// RejectGit tells the user of Git which commands to use instead. It needs no token, because the response depends only
// on the URL.
func RejectGit(c *request.Call) error {
	t := target{kind: "models", repo: "ORG/NAME"}
	var options string
	if m := gitPath.FindSubmatch(c.Path); m != nil {
		t.repo = string(m[2])
		if len(m[1]) > 0 {
			t.kind = "datasets"
			options = " --repo-type dataset"
		}
	}
	h := &c.HTTP.Response.Header
	// Git prints only a body of plain text. After 401 it would prompt for a password, and after 404 it would report
	// that the repository was not found.
	h.SetStatusCode(fasthttp.StatusForbidden)
	h.SetContentType("text/plain; charset=utf-8")
	h.Set("Cache-Control", "no-store")
	c.HTTP.Response.SetBodyString(fmt.Sprintf(gitAdvice, c.Origin()+Prefix, t.repo, options, t.directory()))
	return nil
}
