package events

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/settings"
	"tiercel/messages"
)

func TestDescribe_EveryKindHasWords(t *testing.T) {
	for kind := range messages.EventRow_Kind_name {
		if kind == 0 {
			continue
		}
		d := Describe(&messages.EventRow{Kind: messages.EventRow_Kind(kind), WorkerState: messages.WorkerState_LEFT})
		assert.NotContains(t, []string{d.Kind, d.Severity, d.Text}, "", "kind %d", kind)
		assert.NotContains(t, d.Text, "{")
	}
}

func TestDescribe_NamesTheSettingsThatChanged(t *testing.T) {
	next := settings.Defaults()
	next.WarnUsedShare = 0.5
	e := &messages.EventRow{
		Kind: messages.EventRow_SETTINGS_CHANGED, OldSettings: settings.Defaults(), NewSettings: next,
	}
	assert.Equal(t, "settings changed: disk.warn_used_share from 0.8 to 0.5", Describe(e).Text)
}

func TestRepeats_OneBadDiskIsOneEventAMinute(t *testing.T) {
	damaged := func(worker string, seconds int64) *messages.EventRow {
		return &messages.EventRow{Kind: messages.EventRow_COPY_DAMAGED, Worker: worker, AtUnixMs: 1000 * seconds}
	}
	assert.True(t, Repeats(damaged("a", 1), damaged("a", 60)))
	assert.False(t, Repeats(damaged("a", 1), damaged("a", 61)))
	assert.False(t, Repeats(damaged("a", 1), damaged("a", 0)), "the clock was set back")
	assert.False(t, Repeats(damaged("a", 1), damaged("b", 2)))
	assert.False(t, Repeats(nil, damaged("a", 1)))
}

func TestRepeats_HidesNoOtherKindOfEvent(t *testing.T) {
	lost := &messages.EventRow{Kind: messages.EventRow_CONTENT_LOST}
	quota := &messages.EventRow{Kind: messages.EventRow_QUOTA_SET}
	assert.True(t, Repeats(lost, lost))
	assert.False(t, Repeats(quota, lost), "a loss is hidden")
	assert.False(t, Repeats(quota, quota))
}

func TestRoutine_IsOnlyTheStartAndEndOfACompaction(t *testing.T) {
	for kind := range messages.JobKind_name {
		e := &messages.EventRow{Kind: messages.EventRow_JOB_STARTED, JobKind: messages.JobKind(kind)}
		compaction := e.JobKind == messages.JobKind_COMPACTION || e.JobKind == messages.JobKind_CONVERSION ||
			e.JobKind == messages.JobKind_TIER_MOVE || e.JobKind == messages.JobKind_IMAGE
		assert.Equal(t, compaction, Routine(e))
		for state := range jobStates {
			e.Kind, e.JobState = messages.EventRow_JOB_CHANGED, state
			assert.Equal(t, compaction && state == messages.JobState_DONE, Routine(e), "%v", e)
		}
	}
}

func TestRepeats_AlternatingKindsOfRulesDoNotPushOtherEventsOut(t *testing.T) {
	last := &messages.EventRow{Kind: messages.EventRow_LIFECYCLE_CHANGED, Subject: "a"}
	assert.True(t, Repeats(last, &messages.EventRow{Kind: messages.EventRow_ENCODING_CHANGED, Subject: "a"}))
	assert.False(t, Repeats(last, &messages.EventRow{Kind: messages.EventRow_ENCODING_CHANGED, Subject: "b"}))
}
