package refusal

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"tiercel/cluster/license"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// Reason names a kind of refusal. Reasons and facts are stored in session rows and so are part of the state. The
// sentences below are not, and may be changed.
type Reason string

const detailReason = "reason"

// refusal is the code and the sentence for a reason. {name} stands for a fact in the details.
type refusal struct {
	code model.Code
	text string
}

// refusals has all reasons for which the catalog refuses a command.
var refusals = map[Reason]refusal{
	"not_bootstrapped": {model.CodeUnavailable,
		"the cluster has not been bootstrapped; start one node without --join"},
	"already_bootstrapped": {model.CodeConflict, "the cluster is already bootstrapped as {cluster_id}"},
	"bad_bootstrap":        {model.CodeInvalidArgument, "the bootstrap command is not valid: {field}"},
	"bad_field":            {model.CodeInvalidArgument, "the field {field} is missing, too long or not valid"},
	"bad_path":             {model.CodeInvalidArgument, "the path is not a canonical absolute path"},
	"bad_tenant":           {model.CodeInvalidArgument, "the tenant is not valid: a-z, 0-9, _ and -, up to 63"},
	"bad_extent":           {model.CodeInvalidArgument, "extent {extent} is not possible in a volume"},
	"size_mismatch": {model.CodeInvalidArgument,
		"the file has {size_bytes} bytes, but its extents hold {held_bytes}"},
	"key_differs": {model.CodeConflict, "version {version} of the key {key} conflicts with a key of the cluster"},
	"key_in_use":  {model.CodeConflict, "content still uses version {version} of the key {key}"},
	"key_retired": {model.CodeUnavailable,
		"version {version} of the key {key} was retired during the write; nothing was stored, send it again"},
	"access_exists":       {model.CodeConflict, "the {kind} {name} already exists"},
	"access_missing":      {model.CodeNotFound, "there is no {kind} {name}"},
	"access_changed":      {model.CodeConflict, "the {kind} {name} was changed or deleted meanwhile; try again"},
	"access_not_unique":   {model.CodeConflict, "the id, the secret or the access key of the {kind} {name} is in use"},
	"no_principal":        {model.CodeNotFound, "the principal of the {kind} {name} does not exist"},
	"access_change_large": {model.CodeTooLarge, "this change affects too many credentials; make several smaller ones"},
	"access_full": {model.CodeQuotaExceeded,
		"the {scope} can have at most {rows} credentials and principals, with {bytes} bytes; delete some first"},
	"record_moved": {model.CodeConflict, "the record was moved or deleted while it was rewritten"},
	"fewer_copies": {model.CodeInsufficientReplicas,
		"a rewritten record would survive fewer losses than the original; " +
			"try again when the workers are back and the licence allows its copies"},
	model.ReasonNoKey: {model.CodeInvalidArgument,
		"the cluster has no active key {key}; see 'tiercel keyring --help'"},
	model.ReasonEncryptionRequired: {model.CodeConflict,
		"the rule for {prefix} requires encryption, and this content is not encrypted; begin the upload again"},
	"same_path":  {model.CodeInvalidArgument, "the file is already at this path; name another one"},
	"too_large":  {model.CodeTooLarge, "{field} is beyond its limit of {limit}"},
	"no_file":    {model.CodeNotFound, "there is no file at this path"},
	"many_steps": {model.CodeTooLarge, "these files have too much metadata for one rollback; send fewer steps"},
	"no_version": {model.CodeNotFound, "this file has no such version; it may have expired"},
	"delete_marker": {model.CodeNotFound,
		"version {delete_marker} is a delete marker and has no content"},
	"restore_suspended": {model.CodeConflict,
		"versioning is not enabled here, so the present file would be lost; enable versioning first"},
	"bad_prefix": {model.CodeInvalidArgument,
		"versioning is set for a directory, such as /models/, outside of /.s3/"},
	"rules_full": {model.CodeConflict,
		"the tenant has {rules} versioning rules, which is the limit; remove one first"},
	"encodings_full": {model.CodeConflict,
		"a tenant can have at most {rules} encoding rules, with {bytes} bytes of prefixes; remove one first"},
	"schemes_full": {model.CodeConflict,
		"the rules of a tenant can have at most {limit} erasure schemes; use one of {schemes}, or remove its rules"},
	"encoded_tenants_full": {model.CodeConflict, "at most {tenants} tenants can have encoding rules"},
	"tier_not_coded": {model.CodeInvalidArgument,
		"this prefix is in tier 3, which is never erasure-coded; leave out the scheme, or change the prefix's tier"},
	model.ReasonWeakScheme: {model.CodeInvalidArgument,
		"this prefix is in tier {tier}, which survives {parity_needed} lost hosts, but {erasure} survives only " +
			"{parity}; use {parity_needed} parity fragments, which needs at least {hosts_needed} hosts"},
	model.ReasonTooFewHosts: {model.CodeInvalidArgument,
		"{erasure} needs {hosts_needed} hosts, but the cluster has {hosts}; add hosts, use fewer fragments, " +
			"or allow several on each host with per_host"},
	"too_few_disks": {model.CodeInvalidArgument,
		"{erasure} needs a separate disk for each fragment, but the hosts have disks for only {places}; add disks"},
	"lifecycle_full": {model.CodeConflict, "a tenant can have at most {rules} lifecycle rules; remove one first"},
	"not_due":        {model.CodeConflict, "no lifecycle rule asks for this change of tier any more"},
	"no_pin":         {model.CodeNotFound, "no space is kept for a backup {id}; 'tiercel backup ls' lists the backups"},
	"volume_pinned":  {model.CodeConflict, "a backup refers to volume {volume}"},
	"has_versions": {model.CodeConflict,
		"{prefix} still has old versions; suspend versioning, and let them expire or delete them first"},
	model.ReasonLegalHold: {model.CodeConflict,
		"version {version} is under a legal hold, which has no end date; release the hold first"},
	model.ReasonGovernance: {model.CodeConflict,
		"version {version} is locked in governance mode until {retain_until} ({seconds_left} more seconds of " +
			"cluster uptime); to delete it or to weaken its lock, an admin must bypass governance"},
	model.ReasonCompliance: {model.CodeConflict,
		"version {version} is locked in compliance mode until {retain_until} ({seconds_left} more seconds of " +
			"cluster uptime); nobody can delete it or weaken its lock before then"},
	"locked_tier": {model.CodeConflict,
		"version {version} is locked, and tier {tier} is less durable than its own; wait until its lock has ended"},
	model.ReasonNoObjectLock: {model.CodeConflict,
		"this directory has no object lock; see 'tiercel lock enable --help'"},
	model.ReasonLockedRule: {model.CodeConflict,
		"{prefix} has object lock, so its versioning cannot be suspended, nor removed before the directory is empty"},
	model.ReasonNeedsVersions: {model.CodeConflict, "object lock needs versioning; enable it for {prefix} first"},
	"release_row": {model.CodeInvalidArgument,
		"this path belongs to a release, and releases cannot be changed"},
	"release_unreadable": {model.CodeConflict,
		"the release {release} exists, but some of its content cannot be read; start the workers that are down, " +
			"choose another name, or delete it first with 'tiercel release rm'"},
	"file_unreadable": {model.CodeConflict,
		"{path} is lost, or on a volume without an intact copy, so its release cannot become the current one; " +
			"'tiercel replication files' lists such files; store them again and publish"},
	"file_evicted": {model.CodeConflict,
		"{path} was evicted from this site, so a publish in place would delete it in the linked site; store it " +
			"again, or publish from a staging directory"},
	"customer_key": {model.CodeConflict,
		"{path} is encrypted with a customer's key (SSE-C), which the readers of a release cannot send; " +
			"store it without that key and publish"},
	"directory_busy": {model.CodeOverloaded,
		"the release {release} of {directory} is being published or activated; try again when that has finished"},
	"directory_changed": {model.CodeConflict,
		"{directory} changed while it was being published; publish again when all writers have finished"},
	model.ReasonActivationEnded: {model.CodeConflict,
		"the activation of {release} was rejected, or another one has followed it; see 'tiercel release ls'"},
	"long_path": {model.CodeInvalidArgument,
		"the path of {path} would become too long; shorten it first"},
	"directory_exists": {model.CodeConflict,
		"{directory} has files; ask for overwrite to replace those of the same names"},
	model.ReasonNoRelease: {model.CodeNotFound,
		"there is no release {release} for {path}; 'tiercel release ls DIR' lists the releases, 'tiercel release " +
			"publish' makes one, and 'tiercel release activate' makes one the latest"},
	"name_taken_above": {model.CodeConflict,
		"{outer} has a release {release}, which includes this directory; choose another name"},
	"ambiguous_release": {model.CodeConflict,
		"both {outer} and {inner} have a release {release}; read it by its id, or delete one of them"},
	model.ReasonStagingEnded: {model.CodeConflict,
		"the staging area {directory} was published or discarded, or has expired; it accepts no changes"},
	model.ReasonStagingSealed: {model.CodeConflict,
		"the staging area {directory} is being published, and cannot change"},
	model.ReasonLeaseHeld: {model.CodeConflict, "another node holds this lease of the upload"},
	"upload_leases_full":  {model.CodeOverloaded, "the tenant's uploads have {limit} leases; try again"},
	"xet_index_full":      {model.CodeConflict, "the tenant's index of pushed files has {limit} entries"},
	"stagings_full": {model.CodeConflict,
		"the tenant has {limit} staging areas; 'tiercel uploads' lists them, and can abort one"},
	model.ReasonNoStaging: {model.CodeNotFound,
		"the staging directory {directory} was published or discarded, has expired, or was not made by " +
			"POST /releases/staging; stage the files again"},
	model.ReasonEmptyDirectory: {model.CodeNotFound, "{directory} has no files"},
	"name_exists": {model.CodeConflict,
		"the release {release} exists; choose another name, or delete it first"},
	"address_taken": {model.CodeConflict,
		"{address} would become the address of a release, which would hide the plain files there; " +
			"move them with 'tiercel mv', or choose a name with another address"},
	model.ReasonReleaseExists: {model.CodeConflict,
		"the release {release} exists with other content, or with files that were uploaded separately; " +
			"choose another name, or delete it first"},
	model.ReasonStagedTier: {model.CodeConflict,
		"{path} has tier {tier}, but a release of {directory} needs tier {needs_tier}; stage the files next to that " +
			"directory ('tiercel put --release' and POST /releases/staging do), or change their tier first"},
	model.ReasonHasReleases: {model.CodeConflict,
		"{directory} or a directory below it has releases, which cannot be renamed; delete them first"},
	model.ReasonReleasesFull: {model.CodeConflict,
		"the directory has {releases} releases, which is the limit; delete some with 'tiercel release rm', or keep " +
			"only the newest and the tagged ones with 'tiercel lifecycle set {directory} --keep-releases 100'"},
	"replaces_current": {model.CodeConflict,
		"the release {release} is current, so an inactive release cannot replace it"},
	"tags_contested": {model.CodeConflict,
		"too many releases have these tags; move them one at a time with 'tiercel release tag --move'"},
	model.ReasonTagExists: {model.CodeConflict,
		"{release} is already the name, a tag or a short id of a release; choose another one, or move the tag with " +
			"'tiercel release tag --move'"},
	"tags_full": {model.CodeConflict,
		"the release has {limit} tags, which is the limit; remove one with 'tiercel release untag'"},
	"tag_remains": {model.CodeOverloaded,
		"a linked cluster has given the tag {release} to many releases, and some still have it; repeat the request"},
	"name_is_id": {model.CodeConflict,
		"{release} is a release id of this cluster or of a linked one, so it cannot be a name; choose another one"},
	model.ReasonAmbiguousRef: {model.CodeConflict,
		"{release} matches several releases; use a full id, which 'tiercel release ls DIR --output json' shows"},
	model.ReasonNoEntry: {model.CodeNotFound,
		"{path} cannot be deleted, because the current release does not have it; nothing was committed"},
	"too_many_deletions": {model.CodeTooLarge,
		"the commit deletes too many files with long paths or large metadata; delete folders, or make several commits"},
	model.ReasonPathConflict: {model.CodeConflict,
		"{path} would be both a file and a folder; delete one of them in the same commit, or choose another path"},
	model.ReasonUnpublishedFiles: {model.CodeConflict,
		"{directory} has files that are not in its current release, and the commit would lose them; keep them with " +
			"'tiercel release publish {directory} NAME', or delete them, and commit again"},
	model.ReasonNestedReleases: {model.CodeConflict,
		"{directory} contains directories with releases, which a commit would replace; commit to another directory"},
	model.ReasonEmptyRelease: {model.CodeConflict,
		"the commit would leave {directory} without files, but a release needs one; add a file, or delete the " +
			"releases with 'tiercel release rm'"},
	model.ReasonExpectFiles: {model.CodePreconditionFailed,
		"there are {files} files instead of the expected {expected}; publish when all writers have finished"},
	"rename_too_large": {model.CodeTooLarge,
		"{directory} is too large for an atomic rename. The limit is {limit} files, or fewer with long paths, large " +
			"metadata, versioning, lifecycle rules, a link, or files to replace. Nothing was changed; " +
			"'tiercel mv -r' moves the files one by one"},
	model.ReasonIfCurrent: {model.CodePreconditionFailed,
		"the current release is '{current}' (empty: there is none), which if_current excludes"},
	model.ReasonTooManyFiles: {model.CodeTooLarge,
		"{directory} has more than {limit} files, or too much metadata for one change; split the directory. " +
			"Renames have a lower limit than releases"},
	"not_awaited": {model.CodeConflict, "no link waits for this file"},
	"no_link": {model.CodeNotFound,
		"this cluster has no such link; 'tiercel link ls' lists its links"},
	"link_exists": {model.CodeConflict,
		"there is a link named {link} already; choose another name, or remove it first"},
	"link_overlaps": {model.CodeConflict,
		"the link {link} covers some of these files already; a file can be in one link only"},
	"links_full": {model.CodeConflict,
		"the cluster has {links} links, which is the limit; remove one first"},
	"tenant_links_full": {model.CodeConflict,
		"tenant {tenant} has {links} links, which is the limit; remove one first"},
	"link_target": {model.CodeConflict,
		"this path is read-only here, because it is the target of the link {link}; write to the other cluster, " +
			"or see 'tiercel link --help' for switch and promote"},
	"link_switching": {model.CodeUnavailable,
		"the link {link} is changing its direction; its new source takes writes when that has ended. " +
			"If the other cluster is gone, run 'tiercel link promote {link}' here"},
	"no_volume":              {model.CodeNotFound, "there is no volume {volume}"},
	model.ReasonNoBucket:     {model.CodeNotFound, "there is no such bucket"},
	model.ReasonNoMultipart:  {model.CodeNotFound, "the upload was completed or aborted, or it has expired"},
	model.ReasonNotAssembled: {model.CodeConflict, "the parts are not assembled yet; complete the upload again"},
	"no_upload": {model.CodeNotFound,
		"this session has no upload {upload} for this tenant; begin again"},
	"precondition": {model.CodePreconditionFailed,
		"the file is at version {current_version} (0: there is none), which the condition excludes"},
	"target_exists": {model.CodeConflict,
		"there is a file at the target, version {current_version}; ask for overwrite to replace it"},
	"key_reused": {model.CodeConflict,
		"the idempotency key was used for another path or other content; take a new key"},
	"upload_position": {model.CodeConflict,
		"the upload has {extents} extents; what was sent does not continue or repeat them"},
	"upload_incomplete": {model.CodeConflict,
		"the upload holds {extents} extents with {held_bytes} bytes, not what the commit names"},
	"other_encryption": {model.CodeInvalidArgument,
		"the upload began with another encryption; use that one, or begin a new upload"},
	"upload_lost": {model.CodeUnavailable,
		"a part of the upload was lost with volume {volume}; send the file again"},
	"quota": {model.CodeQuotaExceeded,
		"tenant {tenant} uses {used_bytes} of {limit_bytes} bytes and asked for {asked_bytes} more"},
	"file_limit": {model.CodeQuotaExceeded,
		"tenant {tenant} has {files} of {limit_files} files, counting old versions, delete markers and parts of " +
			"uploads; delete some, or have the limit raised"},
	"no_room": {model.CodeClusterFull, "the disks have no room for more metadata; delete files or add space"},
	"quotas_full": {model.CodeConflict,
		"{tenants} tenants have a limit, which is as many as may have one; take one away first"},
	"volume_unknown": {model.CodeVolumeSealed, "volume {volume} is not in the catalog; write elsewhere"},
	"volume_generation": {model.CodeVolumeSealed,
		"volume {volume} is at generation {generation}; write elsewhere"},
	"volume_closed": {model.CodeVolumeSealed, "volume {volume} takes no more records; write elsewhere"},
	"volume_tier": {model.CodeInvalidArgument,
		"volume {volume} is of tier {tier}, and not the tier of the file"},
	"stale_generation": {model.CodeConflict, "volume {volume} is at generation {generation}"},
	"volume_state":     {model.CodeConflict, "volume {volume} is {state} and cannot do this"},
	"many_members": {model.CodeConflict,
		"volume {volume} has {members} members; it is sealed, not reopened"},
	"no_worker": {model.CodeNotFound, "there is no worker {node}"},
	"worker_left": {model.CodeConflict,
		"the worker {node} was permanently removed; to add it again, use an empty data directory"},
	"worker_state": {model.CodeConflict, "the worker {node} is {state}"},
	"no_disk":      {model.CodeNotFound, "there is no disk {disk}"},
	"disk_removed": {model.CodeConflict, "the disk {disk} was permanently removed; to add it again, erase it"},
	"disk_in_use":  {model.CodeConflict, "volumes still have copies on the disk {disk}"},
	"sole_holder": {model.CodeConflict,
		"the {kind} {node} holds the only verified copy of {volumes} volumes ({live_bytes} bytes in use); " +
			"start and drain it first, or force it and lose them"},
	"disk_works": {model.CodeConflict,
		"the disk {disk} is healthy and holds data that no other disk has; drain it, or unmount it to give that up"},
	"followers_behind": {model.CodeConflict,
		"the {kind} {node} is the primary of {volumes} open volumes whose other copies may be behind; " +
			"drain it first, or stop it and wait until it is unreachable and they are sealed, or force it and lose " +
			"what only it has"},
	"raft_id_taken": {model.CodeConflict,
		"the worker {node} has this Raft id; a data directory was copied, start with an empty one"},
	"raft_id_changed": {model.CodeConflict,
		"this start of the worker {node} is known with another Raft id; its node.yaml was mixed with another one"},
	"older_nodes": {model.CodeConflict,
		"the program of {node} does not know cluster version {version}; upgrade it first"},
	"version_too_old": {model.CodeConflict,
		"the node's program knows cluster versions up to {has}, this cluster is at {needs}; upgrade the program"},
	"unlicensed": {model.CodeLicenseDenied, "(cluster/license has the sentence)"},
	"license_expired": {model.CodeInvalidArgument,
		"the licence {license} has expired, by the highest time that this cluster has seen; " +
			"a clock that was moved back does not change that"},
	"no_member": {model.CodeConflict,
		"{node} is no member of volume {volume} with this replica generation"},
	"copy_too_new": {model.CodeConflict,
		"the copy of volume {volume} on {node} has replica generation {replica_gen}, which is not from before the " +
			"recovery"},
	"members_changed": {model.CodeConflict,
		"the members of volume {volume} have changed meanwhile; look again"},
	"member_already": {model.CodeConflict, "{node} is a member of volume {volume} already"},
	"last_copies": {model.CodeConflict,
		"volume {volume} would have {verified} verified copies on workers that are here, which is not enough"},
	"no_job":        {model.CodeNotFound, "there is no job {job}"},
	"job_ended":     {model.CodeConflict, "the job {job} has ended"},
	"job_restarted": {model.CodeConflict, "the job {job} was requested again, and starts over"},
	"jobs_full":     {model.CodeOverloaded, "{jobs} jobs have not ended; wait, or cancel some"},
	"settings_version": {model.CodePreconditionFailed,
		"the settings are at version {version}; read them again and repeat the change"},
	"pattern_taken": {model.CodeConflict, "{pattern} belongs to tier {tier}; take it away there first"},
	"volume_unscanned": {model.CodeConflict,
		"volume {volume} may hold records that are newer than the recovered catalog; it must be scanned first"},
	"volume_named": {model.CodeConflict,
		"volume {volume} still holds {live_bytes} bytes that are in use"},
	"source_changed": {model.CodeConflict,
		"the file that was copied is at version {current_version} (0: there is none) by now"},
	"not_retiring": {model.CodeConflict,
		"volume {volume} is not being retired; its content stays where it is"},
	"digest_mismatch":             {model.CodeConflict, "the copy of volume {volume} on {node} is not what was sealed"},
	"stale_generation_of_cluster": {model.CodeStaleEpoch, "the cluster is at generation {generation}"},
	"stale_term":                  {model.CodeStaleEpoch, "the log has seen term {term} of {master}"},
	"stale_incarnation":           {model.CodeStaleEpoch, "the node has been seen with incarnation {incarnation}"},
	"future_hash":                 {model.CodeInvalidArgument, "the hash is of an index that is not applied yet"},
	"no_session": {model.CodeOutcomeUnknown,
		"the session has ended; whether the request was done is not known"},
	"below_low_water": {model.CodeOutcomeUnknown,
		"the result of this sequence was forgotten; whether it was done is not known"},
	"session_needed": {model.CodeInvalidArgument, "uploads belong to a session; open one first"},
	"session_full": {model.CodeOverloaded,
		"the session keeps {results} unanswered results; raise low water and try again"},
	"uploads_full": {model.CodeOverloaded,
		"the session has {uploads} uploads in progress; finish or abort some"},
}

// New returns the result for a reason. facts are pairs of name and value.
func New(why Reason, facts ...string) *messages.CommandResult {
	details := make(map[string]string, 1+len(facts)/2)
	details[detailReason] = string(why)
	for i := 0; i+1 < len(facts); i += 2 {
		details[facts[i]] = facts[i+1]
	}
	return Explain(&messages.CommandResult{Code: string(refusals[why].code), Details: details})
}

func BadField(name string) *messages.CommandResult { return New("bad_field", "field", name) }

func TooLarge(field string, limit uint64) *messages.CommandResult {
	return New("too_large", "field", field, "limit", Decimal(limit))
}

// Explain adds the sentence to a refusal, because rows do not have it.
func Explain(res *messages.CommandResult) *messages.CommandResult {
	if res.Code == "" {
		return res
	}
	if res.Details[detailReason] == "unlicensed" {
		res.Message = license.Sentence(res.Details)
		return res
	}
	text := refusals[Reason(res.Details[detailReason])].text
	for _, name := range slices.Sorted(maps.Keys(res.Details)) {
		text = strings.ReplaceAll(text, "{"+name+"}", res.Details[name])
	}
	res.Message = text
	return res
}

func Signed(v int64) string { return strconv.FormatInt(v, 10) }

func Decimal(v uint64) string { return strconv.FormatUint(v, 10) }
