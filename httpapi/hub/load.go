package hub

import (
	"fmt"
	"net/http"
	"path"
	"strconv"
	"strings"
	"time"

	"tiercel/httpapi/request"
)

// The library transformers resolves "main" again for each file of one from_pretrained, so a publish in between would
// give it the configuration of one release and the weights of another. Its HTTP client keeps cookies. The response
// for the first file of a load therefore sets a cookie with the id of the release, and "main" means that release for
// the other files. The client holds this state, so every node resolves "main" alike.

const (
	loadCookie  = "tiercel_load" // ID.SECONDS: the release, and the Unix time at which the load began
	maxLoadTime = time.Hour
	// An Auto class requests adapter_config.json right after config.json. Other classes begin a load with it.
	adapterDelay = 30 * time.Second
)

// loadOf returns the id of the release with which the request's load began, or "" if the request is not a later one of
// a load. begins reports whether it is the first.
func loadOf(c *request.Call, t target) (id string, begins bool) {
	// Other clients resolve "main" once, or expect the current release.
	if t.revision != mainRevision || !strings.Contains(" "+string(c.HTTP.UserAgent()), " transformers/") {
		return "", false
	}
	id, seconds, _ := strings.Cut(string(c.HTTP.Request.Header.Cookie(loadCookie)), ".")
	switch path.Base(t.path) {
	case "config.json", "tokenizer_config.json", "preprocessor_config.json", "processor_config.json":
		return "", true
	case "adapter_config.json":
		began, err := strconv.ParseInt(seconds, 10, 64)
		if err != nil || c.Start.Sub(time.Unix(began, 0)) > adapterDelay {
			return "", true
		}
	}
	return id, false
}

// beginLoad makes the client name a release in the further requests of its load.
func beginLoad(c *request.Call, t target, id string) {
	setLoadCookie(c, t, fmt.Sprintf("%s.%d", id, c.Start.Unix()), int(maxLoadTime.Seconds()))
}

// endLoad removes the cookie.
func endLoad(c *request.Call, t target) { setLoadCookie(c, t, "", -1) }

// setLoadCookie sets the cookie for the URLs of one repository, and not for those of an organization of the same name.
func setLoadCookie(c *request.Call, t target, value string, maxAge int) {
	for _, scope := range []string{t.filesURL(), t.apiURL() + "revision/", t.apiURL() + "tree/"} {
		cookie := http.Cookie{ //nolint:gosec // it names a release and grants nothing, so it also works without TLS
			Name: loadCookie, Value: value, Path: scope, MaxAge: maxAge, HttpOnly: true,
		}
		c.HTTP.Response.Header.Add("Set-Cookie", cookie.String())
	}
}
