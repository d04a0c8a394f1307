package files

import (
	"github.com/valyala/fasthttp"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/request"
)

// AuthorizeTag checks a change of a directory's tags or branches. removes says that a release may lose one, after which
// a rule may delete that release.
func AuthorizeTag(c *request.Call, dir string, removes bool) error {
	if err := c.Authorize(access.Publish, access.Tree, model.AsDirectory(dir)); err != nil || !removes {
		return err
	}
	return c.Authorize(access.Destroy, access.Tree, model.AsDirectory(dir))
}

// TagRelease answers POST /releases/tags with the release.
func TagRelease(c *request.Call) error {
	f := c.ReadObject("directory", "name", "tag", "move", "if_current")
	dir := requiredText(f, "directory")
	ref := requiredText(f, "name")
	tag := requiredText(f, "tag")
	move := f.Flag("move")
	// "if_current" is the release that must have the tag now. An empty one means that none may have it.
	from := ifCurrent(f)
	f.Require(from == nil || move, `the field "if_current" needs "move"`)
	if f.Err != nil {
		return f.Err
	}
	if err := AuthorizeTag(c, dir, move); err != nil {
		return err
	}
	if from != nil {
		r, err := Releases(c).MoveTag(c.Context(), dir, ref, tag, *from)
		return answerRelease(c, fasthttp.StatusOK, r, err)
	}
	r, err := Releases(c).Tag(c.Context(), dir, ref, tag, move)
	return answerRelease(c, fasthttp.StatusOK, r, err)
}

// UntagRelease answers DELETE /releases/tags?directory=&tag=: 204.
func UntagRelease(c *request.Call) error {
	if err := requireParams(c, "directory", "tag"); err != nil {
		return err
	}
	if err := AuthorizeTag(c, c.Params["directory"], true); err != nil {
		return err
	}
	return c.AnswerEmpty(Releases(c).Untag(c.Context(), c.Params["directory"], c.Params["tag"]))
}

// SetBranch answers POST /releases/branches with the new head.
func SetBranch(c *request.Call) error {
	f := c.ReadObject("directory", "name", "branch", "if_current")
	dir := requiredText(f, "directory")
	ref := requiredText(f, "name")
	branch := requiredText(f, "branch")
	// Unlike a tag, a branch always has a condition: its present head. Without one, the branch must be new.
	from := f.Text("if_current")
	if f.Err != nil {
		return f.Err
	}
	// Moving a branch needs only the right to publish, as does a publish to it. Only its removal needs more.
	if err := AuthorizeTag(c, dir, false); err != nil {
		return err
	}
	r, err := Releases(c).SetBranch(c.Context(), dir, ref, branch, from)
	return answerRelease(c, fasthttp.StatusOK, r, err)
}

// DeleteBranch answers DELETE /releases/branches?directory=&branch=: 204.
func DeleteBranch(c *request.Call) error {
	if err := requireParams(c, "directory", "branch"); err != nil {
		return err
	}
	if err := AuthorizeTag(c, c.Params["directory"], true); err != nil {
		return err
	}
	return c.AnswerEmpty(Releases(c).DeleteBranch(c.Context(), c.Params["directory"], c.Params["branch"]))
}
