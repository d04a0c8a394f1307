package catalog_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog"
	"tiercel/cluster/catalog/releases"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// contested returns a cluster with the releases "x", "y" and "z", after it and its linked cluster have each applied a
// command without knowing of the other. If both give out one ref, the release with the greater name owns it.
func contested(t *testing.T, here, there *messages.Command) *rig {
	a, b := releaseRigs(t, true)
	for _, name := range []string{"x", "y", "z"} {
		a.published(name, 10)
	}
	shipReleases(a, b)
	a.mustDo(here)
	b.mustDo(there)
	shipReleases(b, a)
	return a
}

// recordWith returns the record of a release of llm as a link offers it, with other refs. Their author may not delete.
func (r *rig) recordWith(name, tags, branches string) *messages.Release {
	record := r.find(llm, name)
	record.Tags = strings.Fields(tags)
	record.Branches = strings.Fields(branches)
	release.Restrict(record, llm, release.Refs(record)...)
	return record
}

func TestLinkRelease_ARecordNeedsTheRightToDeleteOnlyIfAContestedRefLosesItsMeaning(t *testing.T) {
	tag := func(name string) *messages.Command { return tagRelease(llm, name, "dev", false) }
	twoBranches := contested(t, branchTo("x", "dev"), branchTo("y", "dev"))
	tagWins := contested(t, branchTo("x", "dev"), tag("y"))
	branchWins := contested(t, tag("x"), branchTo("y", "dev"))
	for name, c := range map[string]struct {
		site                    *rig
		release, tags, branches string
		want                    bool
	}{
		"a head leaves its branch to another head":  {twoBranches, "y", "", "", false},
		"a head turns its branch into a tag":        {twoBranches, "y", "dev", "", true},
		"a head leaves its branch to a tag":         {branchWins, "y", "", "", true},
		"a hidden tag stays":                        {branchWins, "x", "dev", "", false},
		"a third release takes the branch":          {branchWins, "z", "", "dev", false},
		"a hidden branch stays":                     {tagWins, "x", "", "dev", false},
		"a hidden branch ends":                      {tagWins, "x", "", "", false},
		"a third release takes the tag as a branch": {tagWins, "z", "", "dev", true},
	} {
		record := c.site.recordWith(c.release, c.tags, c.branches)
		assert.Equal(t, c.want, catalog.NeedsDelete(c.site.c, record, llm), name)
	}
}

func TestLinkRelease_ARefIsJudgedByTheRightsOfItsAuthor(t *testing.T) {
	r := newRig(t)
	r.mustDo(tagRelease(llm, r.published("a", 1).Name, "t", false))
	r.mustDo(branchTo(r.published("b", 2).Name, "dev"))
	for name, c := range map[string]struct {
		release, tags, branches string
		undeletable             string
		want                    bool
	}{
		"a tag becomes a branch, which anybody could move": {"a", "", "t", llm, true},
		"a head gets its branch as a tag":                  {"b", "dev", "", llm, false},
		"a tag hides a branch":                             {"a", "dev t", "", llm, true},
		"the same, with the right to delete here":          {"a", "dev t", "", "/m/", false},
	} {
		record := r.recordWith(c.release, c.tags, c.branches)
		record.Undeletable = nil
		release.Restrict(record, c.undeletable, release.Refs(record)...)
		assert.Equal(t, c.want, catalog.Rebinds(r.c, record), name)
	}
}

func TestRefs_RecordTheRightsOfTheirAuthors(t *testing.T) {
	tag := func(name, undeletable string) *messages.Command {
		return mayNotDelete(undeletable, tagRelease(llm, name, "ref", true))
	}
	branch := func(name, undeletable string) *messages.Command {
		return mayNotDelete(undeletable, branchTo(name, "ref"))
	}
	keep := changeRelease(messages.ChangeRelease_SET_KEEP, llm, "b", keeping)
	for name, c := range map[string]struct {
		commands []*messages.Command
		want     string
	}{
		"a moved tag has those of its mover":       {[]*messages.Command{tag("a", ""), tag("b", "/m/")}, "/m/"},
		"a moved branch has those of its creator":  {[]*messages.Command{branch("a", ""), branch("b", llm)}, ""},
		"a repeat with more rights confirms a tag": {[]*messages.Command{tag("b", llm), keep, tag("b", "")}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.published("a", 1)
			r.published("b", 2)
			for _, cmd := range c.commands {
				r.mustDo(cmd)
			}
			require.Equal(t, "b", r.find(llm, "ref").GetName())
			assert.Equal(t, c.want, release.Undeletable(r.find(llm, "b"), "ref"))
		})
	}
}

func TestTag_ARepeatWithTheSameRightsChangesNothing(t *testing.T) {
	r := newRig(t)
	r.mustDo(tagRelease(llm, r.published("a", 1).Name, "t", false))
	before := r.rows()
	r.mustDo(tagRelease(llm, "a", "t", false))
	assert.Equal(t, before, r.rows())
}

func TestTag_ThatIsTheNameOfItsReleaseIsShownAndCannotMove(t *testing.T) {
	r := newRig(t)
	r.mustDo(tagRelease(llm, r.published("a", 1).Name, "a", false))
	assert.Equal(t, []string{"a"}, r.find(llm, "a").Tags)
	r.refusesFor(model.ReasonTagExists, tagRelease(llm, r.published("b", 2).Name, "a", true))
}

// hiddenTag returns linked clusters. In the first, the release "x" has the tag "t". The second has published a release
// with that name, which is not yet sent.
func hiddenTag(t *testing.T) (a, b *rig) {
	a, b = releaseRigs(t, true)
	a.mustDo(tagRelease(llm, a.published("x", 10).Name, "t", false))
	b.mustDo(publishFrom(b.areaWith(llm, 20, "w"), llm, "t", inactive))
	return a, b
}

func TestTag_ThatANameHidesCanBeRemoved(t *testing.T) {
	a, b := hiddenTag(t)
	shipReleases(b, a)
	a.mustDo(untag(llm, "t"))
	a.mustDo(deleting("t"))
	assert.Nil(t, a.find(llm, "t"))
}

func TestBranch_AReleaseWithTheMostOfThemCanBeActivated(t *testing.T) {
	r := newRig(t)
	r.mustDo(publishFrom(r.areaWith(llm, 1, "w"), llm, "a", inactive))
	r.load(model.MaxReleaseBranches, func(i int) *messages.Command { return branchTo("a", fmt.Sprint("branch-", i)) })
	r.mustDo(activating("a"))
}

// sharedTags returns a cluster with the untagged release "b". A faulty peer has given the same tags to
// some other releases.
func sharedTags(t *testing.T, others int, tags ...string) *rig {
	a, b := releaseRigs(t, true)
	b.published("b", 2)
	for i := range others {
		name := fmt.Sprint("other-", i)
		a.mustDo(publishFrom(a.areaWith(llm, 10, "w"), llm, name, inactive))
		record := a.unsentRecord(name)
		record.Release.Tags = tags
		sendFilesOf(record, a, b)
		require.Equal(t, messages.LinkVerdict_LINK_DONE, b.verdictOn(record))
	}
	return b
}

func TestTag_IsTakenFromMoreThanTwoReleasesOnlyWithinTheBudget(t *testing.T) {
	exhausted := table.Work{Bytes: table.BudgetBytes}
	for name, c := range map[string]struct {
		others int
		spent  table.Work
		want   string
	}{
		"two, without budget":   {2, exhausted, ""},
		"three":                 {3, table.Work{}, ""},
		"three, without budget": {3, exhausted, "tag_remains"},
	} {
		r := sharedTags(t, c.others, "t")
		assert.Equal(t, c.want, r.applyAfter(c.spent, tagRelease(llm, "b", "t", true)).Details["reason"], name)
	}
}

func TestActivation_TakesEachOfItsTagsFromTwoReleasesOnAverage(t *testing.T) {
	tags := strings.Split("0123456789", "")
	for others, want := range map[int]string{2: "", 3: "tags_contested"} {
		r := sharedTags(t, others, tags...)
		assert.Equal(t, want, r.reasonFor(publishFrom("", llm, "new", tagged(true, tags...))))
	}
}

// savedRecord returns the entry of a backup for a release.
func savedRecord(tenant string, saved *messages.Release) *messages.BackupEntry {
	return &messages.BackupEntry{
		Tenant: tenant, Path: saved.Directory, Kind: &messages.BackupEntry_Release{Release: saved},
	}
}

func TestRestore_TakesATagFromAtMostTwoReleases(t *testing.T) {
	for others, want := range map[int]string{2: "DONE", 3: "EXISTS"} {
		r := beginRestore(sharedTags(t, others, "t"))
		r.overwrite = true
		assert.Equal(t, want, r.verdictsOn(savedRecord("default", r.recordWith("b", "t", ""))))
	}
}

func TestRestore_GivesAFullDirectoryNoNameBack(t *testing.T) {
	record, content := savedRelease(t)
	r := beginRestore(newRig(t), content)
	r.published("other", 1)
	r.mustDo(deleting(r.published("b", 1).Name))
	r.installs("DONE", content)
	edit(t, r.ix, releases.DirKey("default", llm), &messages.ReleaseDirectoryRow{},
		func(row *messages.ReleaseDirectoryRow) { row.Releases = model.MaxReleases })
	res := r.inBudget(installing(record))
	assert.Equal(t, model.ReasonReleasesFull, res.Refusal.GetDetails()["reason"])
}

func installing(entries ...*messages.BackupEntry) *messages.Command {
	return restoreCommand(&messages.Restore{Action: messages.Restore_INSTALL, Entries: entries})
}

// takeAudit empties the audit outbox. It describes each row by its place, its author and the names of its effects.
func (r *rig) takeAudit() (rows []string) {
	for _, row := range ask(r, &messages.AuditOutboxQuery{}).Rows {
		text := row.Tenant + ":" + row.Directory + " " + row.Author.GetAccount()
		if row.ByRule {
			text += " by rule"
		}
		for _, e := range row.Effects {
			text += fmt.Sprint(", ", e.Kind, " ", e.Name)
			if e.Release != "" {
				text += " of " + e.Release
			}
		}
		rows = append(rows, text)
	}
	r.takeEffects()
	return rows
}

func TestAudit_AnEntryGetsARowForEachTenantAndDirectory(t *testing.T) {
	r := newRig(t)
	var entries []*messages.BackupEntry
	for _, place := range [][2]string{{"default", "/a/"}, {"default", "/b/"}, {"acme", "/b/"}} {
		put := r.put(place[1]+"w", 1)
		put.GetPutFile().File.Tenant = place[0]
		r.mustDo(put)
		publish := publishFrom("", place[1], "v1", func(m *messages.ChangeRelease) { m.Tenant = place[0] })
		saved := r.mustDo(publish).Release
		saved.Tags = []string{"t"}
		entries = append(entries, savedRecord(place[0], saved))
	}
	beginRestore(r).takeAudit()
	r.inBudget(authoredBy("ann", installing(entries...)))
	assert.Equal(t, []string{
		"default:/a/ ann, TAG t of v1", "default:/b/ ann, TAG t of v1", "acme:/b/ ann, TAG t of v1",
	}, r.takeAudit())
}

func TestAudit_AnEntryGetsARowForEachAuthor(t *testing.T) {
	record, content := savedRelease(t)
	r := beginRestore(newRig(t), content)
	r.installs("DONE", content)
	r.smallestStep(authoredBy("ann", installing(record)))
	r.inBudget(authoredBy("bob", installing(record)))
	assert.Equal(t, []string{
		"default:/m/llm/ ann, PUBLISH b",
		"default:/m/llm/ bob, TAG stable of b, BRANCH dev of b, MAIN main of b",
	}, r.takeAudit())
}

func TestAudit_TheDeletionByARuleIsNotInTheRowOfThePublishThatCausesIt(t *testing.T) {
	r := newRig(t)
	r.published("a", 1)
	r.mustDo(authoredBy("ann", setRule(&messages.LifecycleRule{Prefix: llm, KeepReleases: 1})))
	r.begin(authoredBy("ann", publishFrom("", llm, "b")))
	r.takeAudit()
	r.finishInBackground()
	assert.Equal(t, []string{
		"default:/m/llm/ ann, PUBLISH b, MAIN main of b", "default:/m/llm/ ann by rule, DELETE a",
	}, r.takeAudit())
}

func TestAudit_ATagChangesItsMeaningWithTheReleaseThatHasOrHidesIt(t *testing.T) {
	a, b := hiddenTag(t)
	a.takeAudit()
	a.mustDo(publishFrom(a.areaWith(llm, 30, "w"), llm, "x", replacing(a.find(llm, "x"), false)))
	assert.Equal(t, []string{"default:/m/llm/ , PUBLISH x, MAIN main of x, TAG t of x"}, a.takeAudit())
	shipReleases(b, a)
	assert.Equal(t, []string{"default:/m/llm/ , PUBLISH t, TAG t of x"}, a.takeAudit())
}

func TestAudit_APublishThatHasBegunNeedsNoAllowance(t *testing.T) {
	r := newRig(t)
	cmd := authoredBy("ci", publishFrom(r.areaWith(llm, 1, "w"), llm, "a"))
	r.begin(cmd)
	r.takeEffects("ci")
	assert.Empty(t, r.reasonFor(cmd))
}
