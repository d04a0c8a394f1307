package main

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// pusher speaks the write protocol of the hub, for one repository of the organization acme.
type pusher struct {
	t                 *testing.T
	admin             *shell
	node, token, name string
}

// do requires a status, and returns the body. url is absolute, or begins with "/", or is below the repository's API.
func (p pusher) do(status int, method, url, body string) string {
	p.t.Helper()
	if strings.HasPrefix(url, "/") {
		url = p.node + url
	} else if !strings.HasPrefix(url, "http") {
		url = p.node + "/hub/api/models/acme/" + p.name + "/" + url
	}
	req, err := http.NewRequestWithContext(p.t.Context(), method, url, strings.NewReader(body))
	require.NoError(p.t, err)
	if !strings.Contains(url, "Signature=") {
		req.Header.Set("Authorization", "Bearer "+p.token)
	}
	response, err := http.DefaultClient.Do(req)
	require.NoError(p.t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	require.NoError(p.t, err)
	require.Equal(p.t, status, response.StatusCode, "%s %s: %.500s", method, url, text)
	return string(text)
}

// as returns a client of a new principal.
func (p pusher) as(name, actions string) pusher {
	p.token = strings.TrimSpace(
		p.admin.must("access", "token", "create", name, "--tenant", p.name, "--grant", actions+":/models/"))
	return p
}

func (p pusher) repoJSON() string { return `{"organization":"acme","name":"` + p.name + `"}` }

func (p pusher) read(status int, revision, path string) string {
	p.t.Helper()
	return p.do(status, "GET", "/hub/acme/"+p.name+"/resolve/"+revision+"/"+path, "")
}

func pushedOID(content string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(content))) }

type pushAction struct {
	Href   string
	Header map[string]string
}

// offer returns where to send an object, or nothing if the server has it.
func (p pusher) offer(oid string, size int) pushAction {
	p.t.Helper()
	var batch struct {
		Objects []struct{ Actions struct{ Upload pushAction } }
	}
	require.NoError(p.t, json.Unmarshal([]byte(p.do(200, "POST", "/hub/acme/"+p.name+".git/info/lfs/objects/batch",
		fmt.Sprintf(`{"operation":"upload","transfers":["multipart"],"objects":[{"oid":%q,"size":%d}]}`, oid, size))),
		&batch))
	return batch.Objects[0].Actions.Upload
}

func (p pusher) urlFor(content string) string { return p.offer(pushedOID(content), len(content)).Href }

func pushLine(key, path, more string) string {
	return fmt.Sprintf(`{"key":%q,"value":{"path":%q%s}}`+"\n", key, path, more)
}

func smallLine(path, content string) string {
	encoded := base64.StdEncoding.EncodeToString([]byte(content))
	return pushLine("file", path, `,"encoding":"base64","content":"`+encoded+`"`)
}

func largeLine(path, content string) string {
	return pushLine("lfsFile", path, `,"oid":"`+pushedOID(content)+`"`)
}

// commit returns the id of the commit, or the error. parent may be empty.
func (p pusher) commit(status int, parent string, lines ...string) string {
	p.t.Helper()
	if parent != "" {
		parent = `,"parentCommit":"` + parent + `"`
	}
	body := `{"key":"header","value":{"summary":"test"` + parent + "}}\n" + strings.Join(lines, "")
	var result struct{ CommitOid, Error string }
	require.NoError(p.t, json.Unmarshal([]byte(p.do(status, "POST", "commit/main", body)), &result))
	return result.CommitOid + result.Error
}

// stagings returns all areas of the tenant. Only an admin sees those that the server has opened for itself.
func (p pusher) stagings() []string {
	if p.admin != nil {
		var all struct {
			Areas []string `json:"staging_areas"`
		}
		require.NoError(p.t, json.Unmarshal([]byte(p.admin.must("uploads", "--tenant", p.name, "-o", "json")), &all))
		return all.Areas
	}
	var list struct{ Paths []string }
	require.NoError(p.t, json.Unmarshal([]byte(p.do(200, "GET", "/api/v1/storage/releases/staging", "")), &list))
	return list.Paths
}
