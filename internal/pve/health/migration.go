package health

import (
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/sshd"
)

func init() {
	registerLocal(localCheck{read: sshd.MigrationRead(), judge: Local.migration, look: "sshd -T"})
}

func (Local) migration(text string) []pve.Finding {
	why, look := sshd.AgainstMigration(text)
	if why == "" {
		return nil
	}
	return []pve.Finding{{Saw: "live migrations to this node fail: " + why, Look: look, Remedy: sshd.MigrationRemedy}}
}
