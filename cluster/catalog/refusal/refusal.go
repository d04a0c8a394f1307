package refusal

import (
	"tiercel/cluster/model"
)

// Reason names one cause for which the catalog refuses a command. It is the detail "reason" of the result, and clients
// see it there. A reason that code outside the catalog tests for is usually a constant in package model.
type Reason string

// detailReason is the name under which the details of a result hold the Reason.
const detailReason = "reason"

const listAgain = "take a new cursor, and then list the files again"

// refusal is what a reason means to a client.
type refusal struct {
	code model.Code // the class of the error, which decides the HTTP status and whether a client retries
	text string     // the message for a person. Each {name} in it is replaced by the fact of that name
}

// refusals has all reasons for which the catalog refuses a command, by subject.
//
// The catalog stores the results of commands, so a reason, its code and the names of its facts are part of the
// replicated state. Nodes that disagreed about one of them would diverge, so they must not change, even where the name
// is poor. A text is not stored, and may be reworded. It can use only the facts that its caller passes to New.
//
// The code overloaded does not always mean load. It also marks a state that passes by itself, such as a publish in
// progress, because clients retry that code after a pause.
var refusals = map[Reason]refusal{
	// Commands that are malformed. The node that receives a request checks most of this first, but the catalog trusts
	// no sender.
	"bad_field":  {model.CodeInvalidArgument, "the field {field} is missing, too long or not valid"},
	"bad_path":   {model.CodeInvalidArgument, "the path is not a canonical absolute path"},
	"bad_tenant": {model.CodeInvalidArgument, "the tenant is not valid: a-z, 0-9, _ and -, up to 63"},
	"bad_extent": {model.CodeInvalidArgument, "extent {extent} is not possible in a volume"},
	"size_mismatch": {model.CodeInvalidArgument,
		"the file has {size_bytes} bytes, but its extents hold {held_bytes}"},
	"too_large": {model.CodeTooLarge, "{field} is beyond its limit of {limit}"},

	// The cluster itself: its creation, its version, its settings and its licence.
	"not_bootstrapped": {model.CodeUnavailable,
		"the cluster has not been bootstrapped; start one node without --join"},
	"already_bootstrapped": {model.CodeConflict, "the cluster is already bootstrapped as {cluster_id}"},
	"bad_bootstrap":        {model.CodeInvalidArgument, "the bootstrap command is not valid: {field}"},
	"older_nodes": {model.CodeConflict,
		"the program of {node} does not know cluster version {version}; upgrade it first"},
	"version_too_old": {model.CodeConflict,
		"the node's program knows cluster versions up to {has}, this cluster is at {needs}; upgrade the program"},
	"settings_version": {model.CodePreconditionFailed,
		"the settings are at version {version}; read them again and repeat the change"},
	"tier_changed": {model.CodePreconditionFailed,
		"another request has changed tier {tier} meanwhile; repeat the change"},
	"pattern_taken": {model.CodeConflict, "{pattern} belongs to tier {tier}; take it away there first"},
	// Explain ignores this text. The sentence depends on what the licence lacks, so package license composes it.
	"unlicensed": {model.CodeLicenseDenied, "(cluster/license has the sentence)"},
	"license_expired": {model.CodeInvalidArgument,
		"the licence {license} has expired, by the highest time that this cluster has seen; " +
			"a clock that was moved back does not change that"},
	// A command has asked to compare the state hash at a log index that is not before its own.
	"future_hash": {model.CodeInvalidArgument, "the hash is of an index that is not applied yet"},

	// Change feeds.
	model.ReasonNoFeed: {model.CodeNotFound,
		"there is no feed for the prefix {prefix}; end a directory with a slash, or create its feed with " +
			"'tiercel feed set' or PUT /feeds"},
	"feeds_full": {model.CodeConflict, "a {scope} can have at most {limit} feeds; remove one first"},
	"feeds_nested": {model.CodeConflict,
		"at most {limit} feeds of a {scope} can contain one path; 'tiercel feed ls' shows those above and below"},
	"feeds_too_large": {model.CodeConflict,
		"the feeds of a {scope} can have a size of at most {limit} bytes together; choose a lower max_bytes"},
	"cursor_of_other_feed": {model.CodeCursorExpired,
		"the feed of the cursor has been removed, or does not contain this prefix; " + listAgain},
	"cursor_trimmed": {model.CodeCursorExpired, "the feed no longer has the changes after the cursor; " + listAgain},
	"cursor_replaced": {model.CodeCursorExpired,
		"the cluster has been recovered, and may have lost changes since the cursor was issued; " + listAgain},

	// Webhooks.
	"no_webhook": {model.CodeNotFound,
		"there is no webhook {name}; an admin creates one with 'tiercel storage webhook set'"},
	"webhooks_full": {model.CodeConflict, "a {scope} can have at most {limit} {what}; remove one first"},
	"feed_of_webhook": {model.CodeConflict,
		"the webhook {name} reads this feed; remove it first with 'tiercel storage webhook rm', or change its prefix"},
	"feed_of_bucket": {model.CodeConflict,
		"the notifications of the bucket {bucket} read this feed; remove its notification configuration first"},

	// Fencing: the command comes from a master or a process that has been superseded. The cluster generation grows with
	// a takeover or a recovery, the term with each election, and a node's incarnation with each start.
	"stale_generation_of_cluster": {model.CodeStaleEpoch, "the cluster is at generation {generation}"},
	"stale_term":                  {model.CodeStaleEpoch, "the log has seen term {term} of {master}"},
	"stale_incarnation":           {model.CodeStaleEpoch, "the node has been seen with incarnation {incarnation}"},

	// Gateway sessions. A gateway numbers its commands within a session, and the catalog keeps their results, so that a
	// repeated command gets its first result and is not applied twice. The low-water mark is the sequence number up to
	// which the gateway has received the results, which the catalog then forgets.
	// These two have the code outcome_unknown, because the command may be the repeat of one that has been applied.
	"no_session": {model.CodeOutcomeUnknown,
		"the session has ended; whether the request was done is not known"},
	"below_low_water": {model.CodeOutcomeUnknown,
		"the result of this sequence was forgotten; whether it was done is not known"},

	"session_needed": {model.CodeInvalidArgument, "uploads belong to a session; open one first"},
	"session_full": {model.CodeOverloaded,
		"the session keeps {results} unanswered results; raise low water and try again"},

	// Uploads within a gateway session, which store a large file in several commands.
	"no_upload": {model.CodeNotFound,
		"this session has no upload {upload} for this tenant; begin again"},
	"uploads_full": {model.CodeOverloaded,
		"the session has {uploads} uploads in progress; finish or abort some"},
	"upload_position": {model.CodeConflict,
		"the upload has {extents} extents; what was sent does not continue or repeat them"},
	"upload_incomplete": {model.CodeConflict,
		"the upload holds {extents} extents with {held_bytes} bytes, not what the commit names"},
	"upload_lost": {model.CodeUnavailable,
		"a part of the upload was lost with volume {volume}; send the file again"},
	"other_encryption": {model.CodeInvalidArgument,
		"the upload began with another encryption; use that one, or begin a new upload"},

	// Multipart uploads, and pushes to the hub. An upload lease lets one node at a time do a piece of work for an
	// upload.
	model.ReasonNoBucket:     {model.CodeNotFound, "there is no such bucket"},
	model.ReasonNoMultipart:  {model.CodeNotFound, "the upload was completed or aborted, or it has expired"},
	model.ReasonNotAssembled: {model.CodeConflict, "the parts are not assembled yet; complete the upload again"},
	model.ReasonLeaseHeld:    {model.CodeConflict, "another node holds this lease of the upload"},
	"upload_leases_full":     {model.CodeOverloaded, "the tenant's uploads have {limit} leases; try again"},
	"xet_index_full":         {model.CodeConflict, "the tenant's index of pushed files has {limit} entries"},

	// Writing, moving and deleting files.
	"no_file": {model.CodeNotFound, "there is no file at this path"},
	"precondition": {model.CodePreconditionFailed,
		"the file is at version {current_version} (0: there is none), which the condition excludes"},
	"target_exists": {model.CodeConflict,
		"there is a file at the target, version {current_version}; ask for overwrite to replace it"},
	"same_path": {model.CodeInvalidArgument, "the file is already at this path; name another one"},
	"key_reused": {model.CodeConflict,
		"the idempotency key was used for another path or other content; take a new key"},
	"source_changed": {model.CodeConflict,
		"the file that was copied is at version {current_version} (0: there is none) by now"},
	// The name is a path in the cluster's own directory /.s3/, or the tenant that restores use internally.
	"reserved": {model.CodeInvalidArgument, "{name} is reserved; choose another place for this file"},
	"public_acl_blocked": {model.CodePermissionDenied,
		"the public access block or the object ownership of the bucket {bucket} forbids public ACLs"},

	// Quotas, and room for metadata.
	"quota": {model.CodeQuotaExceeded,
		"tenant {tenant} uses {used_bytes} of {limit_bytes} bytes and asked for {asked_bytes} more"},
	"file_limit": {model.CodeQuotaExceeded,
		"tenant {tenant} has {files} of {limit_files} files, counting old versions, delete markers and parts of " +
			"uploads; delete some, or have the limit raised"},
	"pending_full": {model.CodeQuotaExceeded, "the unfinished uploads of a principal can have at most {limit} " +
		"{unit}, which is 90 % of the quota; 'tiercel storage uploads' lists them, and can abort one"},
	"quotas_full": {model.CodeConflict,
		"{tenants} tenants have a limit, which is as many as may have one; take one away first"},
	"no_room": {model.CodeClusterFull, "the disks have no room for more metadata; delete files or add space"},

	// Limits on how many things of one kind a principal or a tenant can hold. The four reasons differ in their remedy:
	// abort an upload, remove something, wait, or none, because the things are permanent.
	"held_uploads": {model.CodeConflict,
		"a {scope} can have at most {limit} {what}; 'tiercel storage uploads' lists them, and can abort one"},
	"held_rows":     {model.CodeConflict, "a {scope} can have created at most {limit} {what}; remove one first"},
	"held_briefly":  {model.CodeOverloaded, "a {scope} can have at most {limit} {what}; try again"},
	"held_for_good": {model.CodeConflict, "a {scope} can create at most {limit} {what}; use another {scope}"},

	// Versioning. A guard is a protective setting that an admin has made, and that only an admin may weaken.
	"no_version": {model.CodeNotFound, "this file has no such version; it may have expired"},
	"delete_marker": {model.CodeNotFound,
		"version {delete_marker} is a delete marker and has no content"},
	"restore_suspended": {model.CodeConflict,
		"versioning is not enabled here, so the present file would be lost; enable versioning first"},
	"many_steps": {model.CodeTooLarge, "these files have too much metadata for one rollback; send fewer steps"},
	"bad_prefix": {model.CodeInvalidArgument,
		"versioning is set for a directory, such as /models/, outside of /.s3/"},
	"rules_full": {model.CodeConflict,
		"the tenant has {rules} versioning rules, which is the limit; remove one first"},
	"has_versions": {model.CodeConflict,
		"{prefix} still has old versions; suspend versioning, and let them expire or delete them first"},
	"admin_guard": {model.CodePermissionDenied,
		"an admin has set the {guard} of {path}; weakening or removing it needs the action admin"},
	// An admin enables versioning for a directory, and a rule below it would escape that protection.
	"weaker_rule": {model.CodeConflict,
		"the versioning rule of {prefix} is weaker, and no admin has set it; first set or remove it as an admin"},

	// Object lock.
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
		"this directory has no object lock; see 'tiercel versioning lock enable --help'"},
	model.ReasonLockedRule: {model.CodeConflict,
		"{prefix} has object lock, so its versioning cannot be suspended, nor removed before the directory is empty"},
	model.ReasonNeedsVersions: {model.CodeConflict, "object lock needs versioning; enable it for {prefix} first"},

	// Lifecycle rules.
	"lifecycle_full": {model.CodeConflict, "a tenant can have at most {rules} lifecycle rules; remove one first"},
	"not_due":        {model.CodeConflict, "no lifecycle rule asks for this change of tier any more"},

	// Encoding rules, which choose erasure coding, compression and encryption for a prefix.
	"encodings_full": {model.CodeConflict,
		"a tenant can have at most {rules} encoding rules, with {bytes} bytes of prefixes; remove one first"},
	"schemes_full": {model.CodeConflict,
		"the rules of a tenant can have at most {limit} erasure schemes; use one of {schemes}, or remove its rules"},
	model.ReasonRulesChanged: {model.CodeConflict, "the encoding rules have just changed; try again"},
	"encoded_tenants_full":   {model.CodeConflict, "at most {tenants} tenants can have encoding rules"},
	"tier_not_coded": {model.CodeInvalidArgument,
		"this prefix is in tier 3, which is never erasure-coded; leave out the scheme, or change the prefix's tier"},
	model.ReasonWeakScheme: {model.CodeInvalidArgument,
		"this prefix is in tier {tier}, which survives {parity_needed} lost hosts, but {erasure} survives only " +
			"{parity}; use {parity_needed} parity fragments, which needs at least {hosts_needed} hosts"},
	model.ReasonTooFewHosts: {model.CodeInvalidArgument,
		"{erasure} needs {hosts_needed} hosts, but the cluster has {hosts}; add hosts, use fewer fragments, " +
			"or allow several on each host with per_host"},
	"too_few_disks": {model.CodeInvalidArgument,
		"{erasure} needs a separate disk for each fragment, but there are disks for only {places}; " +
			"add disks, or use fewer fragments"},

	// Encryption keys, and the rewriting of stored records under another key.
	model.ReasonNoKey: {model.CodeInvalidArgument,
		"the cluster has no active key {key}; see 'tiercel security keyring --help'"},
	model.ReasonEncryptionRequired: {model.CodeConflict,
		"the rule for {prefix} requires encryption, and this content is not encrypted; begin the upload again"},
	"key_differs": {model.CodeConflict, "version {version} of the key {key} conflicts with a key of the cluster"},
	"key_in_use":  {model.CodeConflict, "content still uses version {version} of the key {key}"},
	"key_retired": {model.CodeUnavailable,
		"version {version} of the key {key} was retired during the write; nothing was stored, send it again"},
	"record_moved": {model.CodeConflict, "the record was moved or deleted while it was rewritten"},
	"fewer_copies": {model.CodeInsufficientReplicas,
		"a rewritten record would survive fewer losses than the original; " +
			"try again when the workers are back and the licence allows its copies"},

	// Principals and credentials, and the audit log.
	"access_exists":       {model.CodeConflict, "the {kind} {name} already exists"},
	"access_missing":      {model.CodeNotFound, "there is no {kind} {name}"},
	"access_changed":      {model.CodeConflict, "the {kind} {name} was changed or deleted meanwhile; try again"},
	"access_not_unique":   {model.CodeConflict, "the id, the secret or the access key of the {kind} {name} is in use"},
	"no_principal":        {model.CodeNotFound, "the principal of the {kind} {name} does not exist"},
	"access_change_large": {model.CodeTooLarge, "this change affects too many credentials; make several smaller ones"},
	"access_full": {model.CodeQuotaExceeded,
		"the {scope} can have at most {rows} credentials and principals, with {bytes} bytes; delete some first"},
	"audit_allowance": {model.CodeOverloaded,
		"you have used up your allowance of audit records; slow down, or ask the operator to raise --audit-allowance"},
	"audit_backlog": {model.CodeOverloaded, "the master cannot write its audit log; see 'tiercel status'"},

	// Releases: named, immutable states of a directory. An activation makes one of them the current one.
	model.ReasonNoRelease: {model.CodeNotFound,
		"there is no release {release} for {path}; 'tiercel release ls DIR' lists the releases, 'tiercel release " +
			"publish' makes one, and 'tiercel release activate' makes one the latest"},
	"release_row": {model.CodeInvalidArgument,
		"this path belongs to a release, and releases cannot be changed"},
	"release_unreadable": {model.CodeConflict,
		"the release {release} exists, but some of its content cannot be read; start the workers that are down, " +
			"choose another name, or delete it first with 'tiercel release rm'"},
	"file_unreadable": {model.CodeConflict,
		"{path} is lost, or on a volume without an intact copy, so its release cannot become the current one; " +
			"'tiercel cluster replication files' lists such files; store them again and publish"},
	"file_evicted": {model.CodeConflict,
		"{path} was evicted from this site, so a publish in place would delete it in the linked site; store it " +
			"again, or publish from a staging directory"},
	"customer_key": {model.CodeConflict,
		"{path} is encrypted with a customer's key (SSE-C), which the readers of a release cannot send; " +
			"store it without that key and publish"},
	model.ReasonEmptyDirectory: {model.CodeNotFound, "{directory} has no files"},
	"directory_busy": {model.CodeOverloaded,
		"the release {release} of {directory} is being published or activated; try again when that has finished"},
	"directory_changed": {model.CodeConflict,
		"{directory} changed while it was being published; publish again when all writers have finished"},
	model.ReasonActivationEnded: {model.CodeConflict,
		"the activation of {release} was rejected, or another one has followed it; see 'tiercel release ls'"},
	model.ReasonUnhashed: {model.CodeConflict,
		"{directory} got new files while it was being hashed; publish again when all writers have finished"},
	model.ReasonExpectDigest: {model.CodePreconditionFailed,
		"the files do not have the expected digest, so nothing was published; somebody may have changed them"},
	model.ReasonExpectFiles: {model.CodePreconditionFailed,
		"there are {files} files instead of the expected {expected}; publish when all writers have finished"},
	model.ReasonIfCurrent: {model.CodePreconditionFailed,
		"{ref} is at the release '{current}' (empty: none); to change it anyway, pass that name as if_current " +
			"(--if-current)"},
	model.ReasonTooManyFiles: {model.CodeTooLarge,
		"{directory} has more than {limit} files, or too much metadata for one change; split the directory. " +
			"Renames have a lower limit than releases"},
	model.ReasonReleasesFull: {model.CodeConflict,
		"the directory has {releases} releases, which is the limit; delete some with 'tiercel release rm', or keep " +
			"only the newest and the tagged ones with 'tiercel storage lifecycle set {directory} --keep-releases 100'"},
	// Releases with equal files, parent and message have the same id, and only so many may share one.
	"equal_releases_full": {model.CodeConflict,
		"{limit} stored or leased releases have these files, this parent and this message; change the message"},
	// A mirrored release grows by being replaced. That must not undo an operator's rollback.
	"replaces_current": {model.CodeConflict,
		"replacing the release {release} would change whether it is current"},

	// The names, tags, branches and ids of releases. Each keeps its meaning, also across nested directories. An address
	// is a path such as /models/llm@v2/, under which a release can be read.
	"name_exists": {model.CodeConflict,
		"the release {release} exists; choose another name, or delete it first"},
	model.ReasonReleaseExists: {model.CodeConflict,
		"the release {release} exists with other content; choose another name, or delete it first"},
	"name_taken_above": {model.CodeConflict,
		"{outer} has a release {release}, which includes this directory; choose another name"},
	"name_is_id": {model.CodeConflict,
		"{release} is a release id of this cluster, so it cannot be a name; choose another one"},
	model.ReasonNameUsed: {model.CodeConflict,
		"{release} has meant another release of this directory, or of one above or below it, and using it again " +
			"needs the right to delete that release; choose another name"},
	model.ReasonIDBound: {model.CodeConflict,
		"{release} stands for other content in this directory, or in one above or below it, and that cannot change"},
	"shared_id": {model.CodeConflict, "several releases have the id {release}; delete one by its name"},
	"ambiguous_release": {model.CodeConflict,
		"{release} has meant releases of both {outer} and {inner}; read the one that you want by its id"},
	model.ReasonAmbiguousRef: {model.CodeConflict,
		"{release} matches several releases; use a full id, which 'tiercel release ls DIR --output json' shows"},
	model.ReasonTagExists: {model.CodeConflict,
		"{release} is already the name, a tag, a branch or a short id of a release; choose another one, or move the " +
			"tag with 'tiercel release tag --move'"},
	"tags_full": {model.CodeConflict,
		"the release has {limit} tags, which is the limit; remove one with 'tiercel release untag'"},
	"tags_contested": {model.CodeConflict,
		"too many releases have these tags; move them one at a time with 'tiercel release tag --move'"},
	"tag_remains": {model.CodeOverloaded,
		"a linked cluster has given the tag {release} to many releases, and some still have it; repeat the request"},
	"branches_full": {model.CodeConflict,
		"the release is the head of {limit} branches, which is the limit; push to one of them, or delete one"},
	"address_taken": {model.CodeConflict,
		"{address} would become the address of a release, which would hide the plain files or old versions there; " +
			"move the files with 'tiercel mv' and delete the versions, or choose a name with another address"},
	// The first release of /a/b/ makes names such as /a/b@main/ addresses, so the names that begin with /a/b@ are read.
	"too_many_siblings": {model.CodeConflict,
		"too many names begin with {prefix} to check that the first release of {directory} hides no files; " +
			"move them, or choose another directory"},

	// Staging areas: hidden directories that collect the files of a future release.
	model.ReasonNoStaging: {model.CodeNotFound,
		"the staging directory {directory} was published or discarded, has expired, or was not made by " +
			"POST /releases/staging; stage the files again"},
	model.ReasonStagingEnded: {model.CodeConflict,
		"the staging area {directory} was published or discarded, or has expired; it accepts no changes"},
	model.ReasonStagingSealed: {model.CodeConflict,
		"the staging area {directory} is being published, and cannot change"},
	"stagings_full": {model.CodeConflict,
		"the tenant has {limit} staging areas; 'tiercel storage uploads' lists them, and can abort one"},
	model.ReasonStagedTier: {model.CodeConflict,
		"{path} has tier {tier}, but a release of {directory} needs tier {needs_tier}; stage the files next to that " +
			"directory ('tiercel put --release' and POST /releases/staging do), or change their tier first"},

	// Commits, which publish a release as a change of its parent.
	model.ReasonNoEntry: {model.CodeNotFound,
		"{path} cannot be deleted, because the parent commit does not have it; nothing was committed"},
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

	// Releases that are imported or mirrored from an upstream hub.
	"mirrored": {model.CodePermissionDenied,
		"{directory} is mirrored from an upstream hub, and is read-only; publish under another name"},
	"not_mirrored": {model.CodePermissionDenied, "{directory} has had local releases, so it is not mirrored"},
	"upstream_tag_used": {model.CodePermissionDenied,
		"{release} has meant a local release above or below this directory, so it is not mirrored; use its commit"},
	// A name in the form of a commit id counts as an import.
	"not_an_import": {model.CodePermissionDenied,
		"{release} looks like an upstream commit, and importing one needs the right to delete; choose another name"},
	"import_needs_admin": {model.CodePermissionDenied,
		"{release} may be the id of a release that a recovery has lost, or that only a linked cluster has; " +
			"ask an admin of the tenant to import it"},
	"import_over_files": {model.CodeConflict,
		"the import would replace the files in {directory}; delete them, or keep them with " +
			"'tiercel release publish {directory} NAME'"},

	// Renaming a directory. A publish can also meet long_path.
	"directory_exists": {model.CodeConflict,
		"{directory} has files; ask for overwrite to replace those of the same names"},
	"long_path": {model.CodeInvalidArgument,
		"the path of {path} would become too long; shorten it first"},
	model.ReasonHasReleases: {model.CodeConflict,
		"{directory} or a directory below it has releases, which cannot be renamed; delete them first"},
	"rename_too_large": {model.CodeTooLarge,
		"{directory} is too large for an atomic rename. The limit is {limit} files, or fewer with long paths, large " +
			"metadata, versioning, lifecycle rules, a link, or files to replace. Nothing was changed; " +
			"'tiercel mv -r' moves the files one by one"},

	// Links, which replicate directories between two clusters.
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
	"link_removing": {model.CodeOverloaded,
		"the link is being removed in this cluster, and accepts no changes for five minutes"},
	"link_target": {model.CodeConflict,
		"this path is read-only here, because it is the target of the link {link}; write to the other cluster, " +
			"or see 'tiercel link --help' for switch and promote"},
	"link_switching": {model.CodeUnavailable,
		"the link {link} is changing its direction; its new source takes writes when that has ended. " +
			"If the other cluster is gone, run 'tiercel link promote {link}' here"},
	"tombstones_full": {model.CodeQuotaExceeded,
		"the link remembers {limit} deletions; raise the tenant's limit on files"},
	"not_awaited": {model.CodeConflict, "no link waits for this file"},

	// Backups and restores. A pin keeps the volumes of a backup from being dropped.
	"no_pin":        {model.CodeNotFound, "no space is kept for a backup {id}; 'tiercel backup ls' lists the backups"},
	"volume_pinned": {model.CodeConflict, "a backup refers to volume {volume}"},
	"newer_backup": {model.CodeConflict,
		"the backup needs cluster version {version}; upgrade all nodes, then run 'tiercel upgrade finalize'"},
	"not_empty": {model.CodeConflict,
		"the cluster has files already, and a whole backup needs an empty one; " +
			"add --keep-existing or --overwrite, or choose a part with --prefix or --tenant"},
	"restore_ended": {model.CodeConflict, "another process has ended this restore, or it has expired; run it again"},
	// These three texts are about a single file or release of the restore.
	"restored_content": {model.CodeConflict, "its content is missing, or is not what the backup describes"},
	"restore_linked":   {model.CodeConflict, "it is in the target of a link; restore it in the source"},
	"restored_changed": {model.CodeConflict,
		"its content is lost, and it has another tier or key than in the backup; delete it, and restore again"},

	// A file's extents must be in volumes that can take them. The code volume_sealed never reaches a client: the node
	// that has written the content writes it again to another volume.
	"volume_unknown": {model.CodeVolumeSealed, "volume {volume} is not in the catalog; write elsewhere"},
	"volume_generation": {model.CodeVolumeSealed,
		"volume {volume} is at generation {generation}; write elsewhere"},
	"volume_closed": {model.CodeVolumeSealed, "volume {volume} takes no more records; write elsewhere"},
	"volume_tier": {model.CodeInvalidArgument,
		"volume {volume} is of tier {tier}, and not the tier of the file"},

	// Volumes and their members, the replicas. Here a generation is a volume generation, unless it is called a replica
	// generation. A volume is retiring while compaction moves its live records elsewhere, and is dropped afterwards.
	"no_volume":        {model.CodeNotFound, "there is no volume {volume}"},
	"stale_generation": {model.CodeConflict, "volume {volume} is at generation {generation}"},
	"volume_state":     {model.CodeConflict, "volume {volume} is {state} and cannot do this"},
	// Only a volume with a single copy is reopened.
	"many_members": {model.CodeConflict,
		"volume {volume} has {members} members; it is sealed, not reopened"},
	"no_member": {model.CodeConflict,
		"{node} is no member of volume {volume} with this replica generation"},
	"member_already": {model.CodeConflict, "{node} is a member of volume {volume} already"},
	"members_changed": {model.CodeConflict,
		"the members of volume {volume} have changed meanwhile; look again"},
	"last_copies": {model.CodeConflict,
		"volume {volume} would have {verified} verified copies on workers that are here, which is not enough"},
	"digest_mismatch": {model.CodeConflict, "the copy of volume {volume} on {node} is not what was sealed"},
	// A copy that was found on a disk is not adopted, for example because its number is implausibly high.
	"copy_too_new": {model.CodeConflict,
		"the copy of volume {volume} on {node} has replica generation {replica_gen}, which is not from before the " +
			"recovery"},
	"volume_unscanned": {model.CodeConflict,
		"volume {volume} may hold records that are newer than the recovered catalog; it must be scanned first"},
	// The volume cannot be dropped, because records in it are still referred to.
	"volume_named": {model.CodeConflict,
		"volume {volume} still holds {live_bytes} bytes that are in use"},
	"not_retiring": {model.CodeConflict,
		"volume {volume} is not being retired; its content stays where it is"},

	// Workers and disks.
	"no_worker": {model.CodeNotFound, "there is no worker {node}"},
	"worker_left": {model.CodeConflict,
		"the worker {node} was permanently removed; " + model.RemovedAdvice},
	"worker_state": {model.CodeConflict, "the worker {node} is {state}"},
	"raft_id_taken": {model.CodeConflict,
		"the worker {node} has this Raft id; a data directory was copied, start with an empty one"},
	"raft_id_changed": {model.CodeConflict,
		"this start of the worker {node} is known with another Raft id; its node.yaml was mixed with another one"},
	"no_disk":      {model.CodeNotFound, "there is no disk {disk}"},
	"disk_removed": {model.CodeConflict, "the disk {disk} was permanently removed; 'tiercel disks add' adds it again"},
	"disk_in_use":  {model.CodeConflict, "volumes still have copies on the disk {disk}"},
	// These three keep the removal of a worker or a disk from losing data.
	"sole_holder": {model.CodeConflict,
		"the {kind} {node} holds the only verified copy of {volumes} volumes ({live_bytes} bytes in use); " +
			"start and drain it first, or force it and lose them"},
	"disk_works": {model.CodeConflict,
		"the disk {disk} is healthy and holds data that no other disk has; drain it, or unmount it to give that up"},
	"followers_behind": {model.CodeConflict,
		"the {kind} {node} is the primary of {volumes} open volumes whose other copies may be behind; " +
			"drain it first, or stop it and wait until it is unreachable and they are sealed, or force it and lose " +
			"what only it has"},

	// Jobs: background work such as repair and drain.
	"no_job":        {model.CodeNotFound, "there is no job {job}"},
	"job_ended":     {model.CodeConflict, "the job {job} has ended"},
	"job_restarted": {model.CodeConflict, "the job {job} was requested again, and starts over"},
	"jobs_full":     {model.CodeOverloaded, "{jobs} jobs have not ended; wait, or cancel some"},
}
