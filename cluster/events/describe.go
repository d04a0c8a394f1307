package events

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"tiercel/cluster/settings"
	"tiercel/cluster/warning"
	"tiercel/messages"
)

// Description is an event in words.
type Description struct{ Kind, Severity, Text, Cause string }

var templates = map[messages.EventRow_Kind]struct{ kind, severity, text string }{
	messages.EventRow_FOUNDED:          {"cluster", warning.Info, "the cluster {subject} was created"},
	messages.EventRow_VERSION_RAISED:   {"cluster", warning.Info, "the cluster works as version {number}"},
	messages.EventRow_TAKEN_OVER:       {"cluster", warning.Warning, "a take-over began generation {number}"},
	messages.EventRow_RECOVERED:        {"cluster", warning.Warning, "a recovery began generation {number}"},
	messages.EventRow_MASTER_ELECTED:   {"master", warning.Info, "{worker} became master"},
	messages.EventRow_MASTER_CHOSEN:    {"master", warning.Info, "an operator chose {worker} as master"},
	messages.EventRow_WORKER_JOINED:    {"worker", warning.Info, "{worker} joined at {subject}"},
	messages.EventRow_WORKER_RESTARTED: {"worker", warning.Info, "{worker} started again, with version {subject}"},
	messages.EventRow_WORKER_CHANGED:   {"worker", warning.Info, "{worker}"},
	messages.EventRow_JOB_STARTED:      {"job", warning.Info, "job {number}"},
	messages.EventRow_JOB_CHANGED:      {"job", warning.Info, "job {number}"},
	messages.EventRow_BRAKE_ENGAGED:    {"brake", warning.Critical, "the storm brake holds mass repair"},
	messages.EventRow_BRAKE_RELEASED:   {"brake", warning.Info, "the storm brake was released"},
	messages.EventRow_COPY_DAMAGED: {"volume", warning.Warning,
		"{worker} has damaged content, first in volume {number}"},
	messages.EventRow_CONTENT_LOST: {"volume", warning.Critical,
		"files of tier {subject} were lost; 'tiercel cluster replication files' lists them"},
	messages.EventRow_SETTINGS_CHANGED:   {"config", warning.Info, "settings changed"},
	messages.EventRow_TIER_CHANGED:       {"config", warning.Info, "the settings of tier {number} changed"},
	messages.EventRow_QUOTA_SET:          {"config", warning.Info, "the quota of {subject} was set to {number} bytes"},
	messages.EventRow_QUOTA_REMOVED:      {"config", warning.Info, "the quota of {subject} was removed"},
	messages.EventRow_FILE_LIMIT_SET:     {"config", warning.Info, "{subject} was limited to {number} files"},
	messages.EventRow_FILE_LIMIT_REMOVED: {"config", warning.Info, "the file limit of {subject} was removed"},
	messages.EventRow_LICENSE_INSTALLED:  {"license", warning.Info, "the licence {subject} was installed"},
	messages.EventRow_LICENSE_EXPIRED:    {"license", warning.Warning, "the licence {subject} expired"},
	messages.EventRow_LICENSE_REVIVED:    {"license", warning.Info, "the licence {subject} is valid again"},
	messages.EventRow_LINK_ADDED:         {"link", warning.Info, "the link {subject} was added"},
	messages.EventRow_LINK_REMOVED:       {"link", warning.Info, "the link {subject} was removed"},
	messages.EventRow_LINK_PAUSED:        {"link", warning.Info, "the link {subject} was paused"},
	messages.EventRow_LINK_RESUMED:       {"link", warning.Info, "the link {subject} was resumed"},
	messages.EventRow_LINK_TURNED:        {"link", warning.Info, "the link {subject} changed its direction"},
	messages.EventRow_LIFECYCLE_CHANGED:  {"lifecycle", warning.Info, "the lifecycle rules of {subject} changed"},
	messages.EventRow_ENCODING_CHANGED:   {"config", warning.Info, "the encoding rules of {subject} changed"},
	messages.EventRow_FILES_EXPIRED: {"lifecycle", warning.Info,
		"{files} files ({bytes} bytes) and {number} old versions expired"},
	messages.EventRow_FILES_EVICTED: {"lifecycle", warning.Info,
		"{files} files ({bytes} bytes) were evicted, because their disks were short of space"},
	messages.EventRow_MAINTENANCE_STARTED: {"worker", warning.Info, "host {subject} is in maintenance"},
	messages.EventRow_MAINTENANCE_ENDED:   {"worker", warning.Info, "an operator ended the maintenance of {subject}"},
	messages.EventRow_MAINTENANCE_EXPIRED: {"worker", warning.Warning, "the maintenance of {subject} expired"},
	messages.EventRow_DISK_ADDED:          {"worker", warning.Info, "{worker} has a new disk at {subject}"},
	messages.EventRow_DISK_CHANGED:        {"worker", warning.Info, "the disk {subject} of {worker}"},
}

var diskStates = map[messages.DiskState]struct{ severity, text string }{
	messages.DiskState_DISK_HEALTHY:  {warning.Info, "is healthy again"},
	messages.DiskState_DISK_FAILED:   {warning.Warning, "has failed"},
	messages.DiskState_DISK_MISSING:  {warning.Warning, "is missing"},
	messages.DiskState_DISK_REPLACED: {warning.Info, "was replaced"},
	messages.DiskState_DISK_REMOVED:  {warning.Info, "was removed permanently"},
}

var workerStates = map[messages.WorkerState]struct{ severity, text string }{
	messages.WorkerState_HEALTHY:        {warning.Info, "is healthy again"},
	messages.WorkerState_DEGRADED:       {warning.Warning, "is degraded"},
	messages.WorkerState_UNREACHABLE:    {warning.Warning, "is unreachable"},
	messages.WorkerState_DECOMMISSIONED: {warning.Warning, "is decommissioned until it returns"},
	messages.WorkerState_LEFT:           {warning.Info, "left the cluster permanently"},
}

var jobStates = map[messages.JobState]string{
	messages.JobState_RUNNING:   "was resumed",
	messages.JobState_PAUSED:    "was paused",
	messages.JobState_DONE:      "is done",
	messages.JobState_CANCELLED: "was cancelled",
	messages.JobState_FAILED:    "has failed",
}

// Describe puts an event into words.
func Describe(e *messages.EventRow) Description {
	w := templates[e.Kind]
	facts := strings.NewReplacer(
		"{worker}", e.Worker, "{subject}", e.Subject, "{number}", strconv.FormatUint(e.Number, 10),
		"{files}", strconv.FormatUint(e.Files.GetFiles(), 10), "{bytes}", strconv.FormatUint(e.Files.GetBytes(), 10))
	d := Description{Kind: w.kind, Severity: w.severity, Text: facts.Replace(w.text), Cause: e.Cause}
	switch e.Kind {
	case messages.EventRow_MASTER_ELECTED:
		d.addElection(e)
	case messages.EventRow_MASTER_CHOSEN:
		if e.Worker == "" {
			d.Text = "the choice of master is automatic again"
		}
	case messages.EventRow_WORKER_CHANGED:
		state := workerStates[e.WorkerState]
		d.Severity = state.severity
		d.Text = d.Text + " " + state.text
	case messages.EventRow_DISK_CHANGED:
		// For this kind, Number has the new state of the disk.
		state := diskStates[messages.DiskState(e.Number)]
		d.Severity = state.severity
		d.Text = d.Text + " " + state.text
	case messages.EventRow_JOB_STARTED, messages.EventRow_JOB_CHANGED:
		what := strings.ToLower(e.JobKind.String())
		if e.Worker != "" {
			what += " of " + e.Worker
		}
		// A JOB_STARTED event has no state.
		d.Text += " (" + what + ") " + cmp.Or(jobStates[e.JobState], "started")
	case messages.EventRow_MAINTENANCE_STARTED:
		d.Text += " for " + (time.Duration(e.Number) * time.Millisecond).String()
	case messages.EventRow_CONTENT_LOST:
		// The subject is the tier, and files of tier 3 can be rebuilt.
		if e.Subject == "3" {
			d.Severity = warning.Warning
		}
	case messages.EventRow_SETTINGS_CHANGED:
		d.Text += ": " + cmp.Or(changes(e.OldSettings, e.NewSettings), "all have the values that they had")
	}
	return d
}

// addElection adds the previous master, which is the subject of the event, and the cause of the election.
func (d *Description) addElection(e *messages.EventRow) {
	if e.Subject == "" {
		return // the first master
	}
	silence := "the old master stopped answering"
	if e.Subject == e.Worker {
		d.Text += " again"
		silence = "it had lost contact with most voters"
	} else {
		d.Text += " after " + e.Subject
	}
	switch e.Election.GetCause() {
	case messages.Election_STARTED:
		d.Cause = "it started and found no master"
	case messages.Election_HANDED_OVER:
		d.Cause = "the old master handed over"
	case messages.Election_SILENCE:
		d.Severity = warning.Warning
		d.Cause = silence
	}
}

// changes names the settings that differ, with both values.
func changes(old, next *messages.Settings) string {
	var out []string
	for _, s := range settings.All() {
		if was, is := s.Of(old), s.Of(next); was != is {
			out = append(out, fmt.Sprintf("%s from %v to %v", s.Key, was, is))
		}
	}
	return strings.Join(out, ", ")
}
