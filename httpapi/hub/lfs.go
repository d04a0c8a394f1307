package hub

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"tiercel/cluster/model"
	"tiercel/httpapi/files"
	"tiercel/httpapi/parse"
	"tiercel/internal/data/commit"
	"tiercel/internal/data/pending"
)

const (
	lfsResource = "lfs-upload"
	// lfsPartBytes is what a client sends again after a failure. Parts are a multiple of it if there would be too many.
	lfsPartBytes = 64 << 20
	// maxURLBytes limits the URLs of all parts in one response.
	maxURLBytes = 4 << 20
)

// lfsObject is an object in the request and the response of the batch API of Git LFS.
type lfsObject struct {
	OID  string `json:"oid"`
	Size int64  `json:"size"`
}

type lfsAction struct {
	URL    string            `json:"href"`
	Header map[string]string `json:"header,omitempty"` // of a multipart transfer: chunk_size, and the URL of each part
}

// checkAlgorithm accepts the spellings of SHA-256, which is the default.
func checkAlgorithm(name string) error {
	if !oneOf("", "sha256", "sha_256")(name) {
		return invalid("Tiercel does not support the hash %q; use sha256", parse.Clip(name))
	}
	return nil
}

// lfsBatch answers with the URLs for the objects that the caller cannot commit yet.
func (c call) lfsBatch() error {
	if err := c.authorizePush(); err != nil {
		return err
	}
	var req struct {
		Operation string
		Transfers []string // every client must accept "basic"
		Objects   []lfsObject
		Ref       struct{ Name string }
		Algorithm string `json:"hash_algo"`
	}
	if err := c.readJSON(&req); err != nil {
		return err
	}
	repo, err := c.beginPush(cmp.Or(req.Ref.Name, mainRevision))
	if err != nil {
		return err
	}
	if err := checkAlgorithm(req.Algorithm); err != nil {
		return err
	}
	if req.Operation != "upload" {
		return invalid("Tiercel supports Git LFS only for uploads; download with 'hf download'")
	}
	ids := make([]pending.OID, len(req.Objects))
	total := int64(0)
	for i, o := range req.Objects {
		if ids[i], err = pending.ParseOID(o.OID); err != nil {
			return err
		}
		if o.Size < 0 || o.Size > model.MaxContentBytes {
			return invalid("a file has 0 to %d bytes", int64(model.MaxContentBytes))
		}
		total += o.Size
	}
	missing, err := c.missingObjects(repo, total, ids...)
	if err != nil {
		return err
	}
	return c.answerBatch(req.Objects, ids, missing, slices.Contains(req.Transfers, "multipart"))
}

// answerBatch asks for the missing objects.
func (c call) answerBatch(
	offered []lfsObject, ids []pending.OID, missing map[pending.OID]commit.File, multipart bool,
) error {
	transfer := "basic"
	// The basic transfer has one URL for each object, which uploadAction makes for 0. With multipart, the missing
	// objects share maxURLBytes equally.
	urlBytes := 0
	if multipart {
		transfer = "multipart"
		urlBytes = maxURLBytes / max(1, len(missing))
	}
	objects := make([]map[string]any, len(ids))
	origins := c.uploadOrigins()
	turn := rand.IntN(len(origins)) // only balances the load
	for i, o := range offered {
		objects[i] = map[string]any{"oid": o.OID, "size": o.Size}
		// An object without "actions" tells the client that the server has it already.
		if _, send := missing[ids[i]]; send {
			delete(missing, ids[i]) // equal files are sent once
			turn++
			action, err := c.uploadAction(ids[i], o.Size, urlBytes, origins, turn)
			if err != nil {
				return err
			}
			objects[i]["actions"] = map[string]lfsAction{"upload": action}
			// In Git LFS, this says that the URL needs no further credentials. It contains a ticket.
			objects[i]["authenticated"] = true
		}
	}
	return c.AnswerValue(map[string]any{"transfer": transfer, "objects": objects})
}

// missingObjects returns, as keys, the objects that are neither pending nor found in the current release. size is the
// total size of the objects. The larger it is, the more files of the release are searched.
func (c call) missingObjects(repo commit.Repo, size int64, ids ...pending.OID) (map[pending.OID]commit.File, error) {
	wanted := map[pending.OID]commit.File{}
	for _, id := range ids {
		row, err := repo.Pending.Find(c.Context(), id)
		if err != nil {
			return nil, err
		}
		if row == nil {
			wanted[id] = commit.File{}
		}
	}
	err := repo.SearchCurrent(c.BaseContext(), wanted, size)
	maps.DeleteFunc(wanted, func(_ pending.OID, f commit.File) bool { return f.Row != nil })
	return wanted, err
}

// uploadAction returns the URLs of an object, which have about urlBytes at most. Its parts go to the origins
// in turn, and turn selects the first one.
func (c call) uploadAction(id pending.OID, size int64, urlBytes int, origins []string, turn int) (lfsAction, error) {
	// each estimates the length of one URL, whose ticket contains the caller's token. Parts grow by whole units until
	// their URLs fit into urlBytes, so an object has only one part if that is 0.
	each := 300 + len(c.Origin()) + len(c.apiURL()) + 2*len(c.Headers.Authorization)
	parts := int64(min(max(1, urlBytes/each), model.MaxComposeParts))
	unit := int64(lfsPartBytes)
	// The upload is spread over several nodes, which smaller parts load more evenly.
	if len(origins) > 1 {
		unit = spreadPartBytes
	}
	layout := pending.Layout{ID: id, SizeBytes: size, PartBytes: ((size-1)/(parts*unit) + 1) * unit}
	if err := c.memory.Take(2 * int64(each) * layout.Parts()); err != nil {
		return lfsAction{}, err
	}
	url, signature, err := c.sign(lfsResource, layout.String())
	query := "?" + ticketParameter + "=" + signature
	partURL := func(part int64) string {
		origin := origins[(turn+int(part))%len(origins)]
		return fmt.Sprintf("%s%s/%d%s", origin, strings.TrimPrefix(url, c.Origin()), part, query)
	}
	// The client sends a single part with one PUT to the action's URL. With several, that URL completes the object, and
	// the URLs of the parts are in the header.
	if layout.Parts() == 1 {
		return lfsAction{URL: partURL(1)}, err
	}
	header := map[string]string{"chunk_size": strconv.FormatInt(layout.PartBytes, 10)}
	for i := range layout.Parts() {
		header[strconv.FormatInt(i+1, 10)] = partURL(i + 1)
	}
	return lfsAction{url + query, header}, err
}

// putPart answers PUT …/lfs-upload/LAYOUT/PART.
func (c call) putPart() error {
	layout, err := pending.ParseLayout(c.revision)
	if err = cmp.Or(c.authorizePush(), err); err != nil {
		return err
	}
	part, err := strconv.ParseInt(c.path, 10, 64)
	if err != nil || part < 1 || part > layout.Parts() {
		return invalid("the object has the parts 1 to %d", layout.Parts())
	}
	body, err := c.openBody()
	if err != nil {
		return err
	}
	defer body.Close()
	ctx := c.Within(files.PutTime(c.Call, layout.SizeOf(part)))
	if err := c.pending().PutPart(ctx, layout, part, body); err != nil {
		return cmp.Or(body.Failure(), err)
	}
	c.HTTP.Response.Header.Set("ETag", strconv.Quote(c.path)) // clients require one; the hash verifies the parts
	return nil
}

// completedPart needs no check, because the hash of the object verifies the content and the order of its parts.
type completedPart struct {
	PartNumber int
	Etag       string
}

// completeObject answers POST …/lfs-upload/LAYOUT.
func (c call) completeObject() error {
	layout, err := pending.ParseLayout(c.revision)
	if err = cmp.Or(c.authorizePush(), err); err != nil {
		return err
	}
	var req struct {
		OID   string `json:"oid"`
		Parts []completedPart
	}
	if err := c.readJSON(&req); err != nil {
		return err
	}
	if err := c.memory.Take(pending.CompleteBytes); err != nil {
		return err
	}
	if (req.OID != "" && req.OID != layout.ID.String()) ||
		(req.Parts != nil && int64(len(req.Parts)) != layout.Parts()) {
		return invalid("this URL completes the object %s, which has %d parts", layout.ID, layout.Parts())
	}
	failure := c.pending().Complete(c.Within(files.PutTime(c.Call, layout.SizeBytes)), layout)
	if failure != nil { // an earlier request or a concurrent push may have completed it
		repo, err := c.beginPush(mainRevision)
		if err != nil {
			return err
		}
		if missing, err := c.missingObjects(repo, layout.SizeBytes, layout.ID); err != nil || len(missing) > 0 {
			return cmp.Or(err, failure)
		}
		_ = repo.Pending.Abort(c.Context(), layout) // parts that have arrived since then; or else they expire
	}
	return c.AnswerValue(struct{}{})
}
