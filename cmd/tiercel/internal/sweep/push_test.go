package sweep

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"tiercel/httpapi/hub"
	"tiercel/internal/data/upstream/upstreamtest"
)

const (
	hubURL = "http://" + restHost + hub.Prefix
	// largeBytes is the size from which a file is transferred before its commit.
	largeBytes = 1 << 20
)

var sums = map[string][sha256.Size]byte{} // by content; each run would compute them again

func sumOf(content string) [sha256.Size]byte {
	if _, known := sums[content]; !known {
		sums[content] = sha256.Sum256([]byte(content))
	}
	return sums[content]
}

func oidOf(content string) string { return fmt.Sprintf("%x", sumOf(content)) }

func (r *run) hubAPI(resource string) string { return hubURL + "/api" + r.dir + resource }

func line(key string, value object) string { return jsonOf(object{"key": key, "value": value}) + "\n" }

func inline(path, content string) string {
	return line("file", object{"path": path, "encoding": "base64", "content": []byte(content)})
}

func byHash(path, content string) string {
	return line("lfsFile", object{"path": path, "oid": oidOf(content), "size": len(content)})
}

func (r *run) commit(lines string) error {
	header := line("header", object{"summary": "push", "parentCommit": r.parent})
	return r.exchange("POST", r.hubAPI("commit/main"), header+lines, nil)
}

// withParent is withRelease for a commit that names its parent, by which the server recognizes a repeat.
func withParent(all files, hashed bool) func(*run) {
	return func(r *run) {
		withRelease(all, hashed)(r)
		r.parent = &r.releases()[0].ID
	}
}

// push does what huggingface_hub does: it leaves out the files that the server ignores or reports as unchanged.
func (r *run) push(all files, transfer func(content string) error) error {
	var offered []object
	for _, path := range slices.Sorted(maps.Keys(all)) {
		size := len(all[path])
		offered = append(offered, object{"path": path, "size": size, "sample": []byte(all[path][:min(size, 512)])})
	}
	var plan struct {
		Files []struct {
			Path, UploadMode, OID string
			ShouldIgnore          bool
		}
	}
	if err := r.exchange("POST", r.hubAPI("preupload/main"), jsonOf(object{"files": offered}), &plan); err != nil {
		return err
	}
	lines := ""
	for _, f := range plan.Files {
		switch content := all[f.Path]; {
		case f.ShouldIgnore:
		case f.UploadMode == "lfs":
			if err := transfer(content); err != nil {
				return err
			}
			if f.OID != oidOf(content) {
				lines += byHash(f.Path, content)
			}
		case f.OID != upstreamtest.ObjectID("", content):
			lines += inline(f.Path, content)
		}
	}
	if lines == "" {
		return nil
	}
	return r.commit(lines)
}

// lfsURL returns the URL to which an object must be sent, or "" if the server has it.
func (r *run) lfsURL(content string) (string, error) {
	var batch struct {
		Objects [1]struct {
			Actions struct{ Upload struct{ Href string } }
		}
	}
	offer := object{"operation": "upload", "objects": []object{{"oid": oidOf(content), "size": len(content)}}}
	err := r.exchange("POST", hubURL+"/"+r.repo.Name+".git/info/lfs/objects/batch", jsonOf(offer), &batch)
	return batch.Objects[0].Actions.Upload.Href, err
}

func (r *run) sendByLFS(content string) error {
	url, err := r.lfsURL(content)
	if url == "" {
		return err
	}
	return r.exchange("PUT", url, content, nil)
}

// Each push changes one file, because a second change would hide that the first one counts as unchanged.
func TestSweep_HubPush(t *testing.T) {
	old := files{".gitignore": "*.log", "same": "same", "tracked.log": "old"}
	changed := files{"tracked.log": "new"}
	for name, do := range map[string]func(*run) error{
		"of a small file": func(r *run) error {
			return r.push(changed.with(files{"same": "same", "ignored.log": "new"}), nil)
		},
		"by LFS": func(r *run) error {
			if err := r.sendByLFS("new"); err != nil {
				return err
			}
			return r.commit(byHash("tracked.log", "new") + byHash("same", "same"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			sweep(t, operation{prepare: withRelease(old, true), do: do, want: published(old.with(changed), old)})
		})
	}
	t.Run("that changes nothing", func(t *testing.T) {
		sweep(t, operation{prepare: withRelease(old, true), want: published(old), do: func(r *run) error {
			return r.commit(inline("same", "same") + byHash("tracked.log", "old"))
		}})
	})
}

func TestSweep_HubCommitThatRenames(t *testing.T) {
	old := files{"from": "moved", "same": "same"}
	sweep(t, operation{
		prepare: withParent(old, true),
		do: func(r *run) error {
			return r.commit(line("deletedFile", object{"path": "from"}) + byHash("to", "moved"))
		},
		want: published(old.with(files{"to": "moved"}, "from"), old),
	})
}

func TestSweep_HubDuplicate(t *testing.T) {
	all := files{".gitattributes": "own", "d/a": "a"}
	inSource := func(step func(*run)) func(*run) {
		return func(r *run) {
			target := r.dir
			r.dir = strings.TrimSuffix(target, "/") + "-source/"
			step(r)
			r.dir = target
		}
	}
	sweep(t, operation{
		prepare: inSource(withRelease(all, true)), cleanUp: inSource((*run).removeAll), want: published(all),
		do: func(r *run) error {
			url := hubURL + "/api/models/" + r.repo.Name + "-source/duplicate"
			err := r.exchange("POST", url, jsonOf(object{"repository": r.repo.Name}), nil)
			if err != nil && strings.Contains(err.Error(), "exist_ok") {
				return nil
			}
			return err
		},
	})
}

// The parts arrive out of order, so the completion reads one. Without tokens, a client can choose small parts.
func TestSweep_HubPushInParts(t *testing.T) {
	old, data := files{"a": "old"}, content(1, 100)
	sweep(t, operation{
		prepare: withRelease(old, true), want: published(files{"a": data}, old),
		do: func(r *run) error {
			url := r.hubAPI("lfs-upload/" + oidOf(data) + "-100-64")
			for _, step := range [][3]string{{"PUT", "/2", data[64:]}, {"PUT", "/1", data[:64]}, {"POST", "", "{}"}} {
				if err := r.exchange(step[0], url+step[1], step[2], nil); err != nil {
					return err
				}
			}
			return r.commit(byHash("a", data))
		},
	})
}
