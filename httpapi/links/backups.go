package links

import (
	"fmt"
	"maps"
	"slices"

	"tiercel/cluster/model"
	"tiercel/httpapi/backend"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
	"tiercel/internal/trust/audit"
	"tiercel/messages"
)

// ServeBackupCall answers POST /cluster/backup-calls.
func ServeBackupCall(c *request.Call) error {
	if c.Env.Config.Backups == nil {
		return request.NoRoute(c)
	}
	asked := &messages.BackupCall{}
	return exchange(c, model.BackupFormat, asked, func(x *linkExchange) (messages.LinkMessage, error) {
		// Only these two calls handle content.
		if asked.GetRead() != nil || asked.GetStore() != nil {
			if err := x.takeTurn(); err != nil {
				return nil, err
			}
		}
		if asked.GetRead() != nil {
			// A read names extents and no paths, so it is audited as a read of every watched prefix.
			if err := c.AuthorizeExport(); err != nil {
				return nil, err
			}
		}
		by := *c.AuditAction()
		if by.Detail = describeBackupCall(asked); by.Detail == "" || c.Env.Config.Audit == nil {
			return c.Env.Config.Backups(c.Context(), asked)
		}
		// The call must be audited, so it runs only if the audit log can take its record.
		if err := c.AdmitChange(); err != nil {
			return nil, err
		}
		answer, err := c.Env.Config.Backups(audit.WithAuthor(c.Context(), by), asked)
		by.Outcome = backend.Done
		if err != nil {
			by.Outcome = string(render.ClientError(err).Code)
		}
		c.Env.Config.Audit(by)
		return answer, err
	})
}

// describeBackupCall returns the text for the audit log, or "" if a call changes nothing that clients see.
func describeBackupCall(call *messages.BackupCall) string {
	// Release is the call that ends a backup's pin. It has nothing to do with the releases of directories.
	switch m, pin := call.GetRestore(), call.GetRelease(); {
	case pin.GetSaved() != nil:
		return "reports the backup " + parse.Clip(pin.Saved.Id)
	case pin != nil:
		return fmt.Sprintf("releases the pin %d after %d s", pin.Id, pin.AfterSeconds)
	case m.GetAction() == messages.Restore_INSTALL:
		tenants := map[string]bool{}
		for _, e := range m.Entries {
			tenants[parse.Clip(e.Tenant)] = true
		}
		return fmt.Sprintf("restores up to %d entries below %s of %q, overwrite: %t", len(m.Entries),
			parse.Clip(m.Prefix), slices.Sorted(maps.Keys(tenants)), m.Overwrite)
	case m.GetAction() == messages.Restore_BEGIN:
		return "begins the restore " + parse.Clip(m.Name)
	case m.GetAction() == messages.Restore_RESUME_RULES:
		return "resumes the lifecycle rules"
	}
	return ""
}
