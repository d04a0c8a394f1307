package audit

// Help describes the audit log in the help of several commands.
const Help = `Each node keeps an audit log, one JSON object a line, in audit/ of its --data-dir;
'tiercel audit' shows it:

  audit.log    management actions (done, failed or refused) with time, token name, address
               and outcome; tokens added, revoked or changed by a reload; and runs of
               'tiercel takeover', 'recover' and 'restore' on the directory
  refused.log  all other requests, for files too, that were denied access: no known token
               (401), wrong role (403), another tenant's files (404). Repeats from one
               address are summed into one line a minute

Tokens are never logged. At 16 MiB a file is rotated to audit.log.1 (up to .7) or
refused.log.1; the oldest files are deleted, so the logs use at most 160 MiB. An action's
line is on disk before its response is sent (for a backup, when its stream ends). If the
line cannot be written, for example on a full disk, the action is still carried out. Its
line goes to the node's own log on standard error, and 'tiercel status' warns until lines
can be written.`
