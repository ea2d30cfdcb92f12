package health_test

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

const (
	day   = 86400
	lists = "x_dists_trixie_pve-enterprise_binary-amd64_Packages y_dists_trixie-security_main_binary-amd64_Packages.lz4\n"
)

// readMaintenanceOf reads two nodes on which nothing is due, but for some answers of each.
func readMaintenanceOf(t *testing.T, pve1, pve2 map[string]string) *health.Maintenance {
	t.Helper()
	ca := certificate(t, 900)
	_, u := health.ReadWithMaintenance(t.Context(), []string{"pve1", "pve2"}, func(_ context.Context, host string) (transport.Conn, error) {
		a := answers(host)
		maps.Copy(a, map[string]string{
			"boot_kernel": "6.17.2-1-pve id", "boot_files": "/boot/vmlinuz-6.17.2-1-pve\n/boot/initrd.img-6.17.2-1-pve", "boot_pins": "", "boot_since": "", "boot_maps": "", "boot_flag": "",
			"boot_settings": "", "boot_staged": "unit enabled", "boot_shared": "", "boot_network": "", "boot_cards": "", "u_backup_tasks": "",
			"u_updates": "60\nf\n" + lists + "Listing...\n", "u_subscription": "", "u_root_cert": ca, "u_backups": "", "u_jobs": "vzdump: j\n\tall 1\n\tschedule 02:30\n",
			"old_code": "", "replication": "", "mappings": "",
			"u_cron": "", "u_pools": "rc1|", "u_recovery": "rc1|No such file or directory", "u_keys": "", "u_guest_lines": "",
			"h_storage": pbs, "u_lists": listed(snapshotOf(26, "")),
		})
		if host == "pve1" {
			a["u_backups"] = backupLog(1, "INFO")
		}
		maps.Copy(a, map[string]map[string]string{"pve1": pve1, "pve2": pve2}[host])
		if a["down"] != "" {
			return nil, errors.New(a["down"])
		}
		return node{out: printed(a)}, nil
	}, health.UpdateCache{}, &health.BackupLists{})
	return u
}

func backupLog(days int, end string) string {
	return fmt.Sprintf("qemu-100.log:%d\nqemu-100.log:%s\n", now-days*day+60, end)
}

func certificate(t *testing.T, days int64) string {
	t.Helper()
	key, cert := ed25519.NewKeyFromSeed(make([]byte, 32)), &x509.Certificate{NotAfter: time.Unix(now+days*day, 0)}
	der, err := x509.CreateCertificate(rand.Reader, cert, cert, key.Public(), key)
	require.NoError(t, err)
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

func TestUpkeepFindings(t *testing.T) {
	subscription := func(status, due string, checked int) string {
		return fmt.Sprintf("present\n\"status\":%q\n\"checktime\":%d\n\"nextduedate\":%q\n", status, now-checked*day, due)
	}
	for _, c := range []struct{ read, answer, want string }{
		{"u_updates", "60\nf\n" + lists + "\nWARNING: x\nListing...\na/stable 2 all\n", ""},
		{"u_updates", "60\nf\n" + lists + "a/stable 2 all\nb/stable-security,stable 2 all\n", "security updates are pending: b"},
		{"u_updates", "400000\nf\n" + lists, "lists are 4 days old"},
		{"u_updates", fmt.Sprint(now, "\nf\n", lists), "sources have changed"},
		{"u_updates", "60\nf\n*_Packages*\n", "no package list for Proxmox VE"},
		{"u_updates", "60\nf\nx_dists_trixie_pve-test_Packages\n", "no package list for Debian's security"},
		{"u_updates", "rc100|60\nf\nE: broken", "cannot read the pending updates: E: broken"},
		{"boot_maps", "corosync /lib/libc.so.6", "a reboot is due: corosync"},
		{"boot_maps", "rc124|", "cannot read the reboot status"},
		{"u_proxy_cert", certificate(t, 15), ""},
		{"u_proxy_cert", certificate(t, 13), "web interface expires on"},
		{"u_proxy_cert", "", "cannot read pveproxy-ssl.pem"},
		{"u_root_cert", certificate(t, -1), "CA expired on"},
		{"u_subscription", subscription("Active", "2027-06-01", 1), ""},
		{"u_subscription", subscription("active", "2026-12-01", 1), "expires on 2026-12-01"},
		{"u_subscription", subscription("active", "2027-06-01", 21), "not been checked"},
		{"u_subscription", subscription("active", "2027-06-01", 21) + `"signature":"`, ""},
		{"u_subscription", "rc1|present\nbase64: invalid input", "cannot read /etc/subscription"},
		{"u_backups", backupLog(3, "INFO"), "the newest backup of guest 100 is "},
		{"u_jobs", "vzdump: j\n\tall 1\n\tenabled 0\n", "without an enabled backup job: 100"},
	} {
		found := readMaintenanceOf(t, map[string]string{c.read: c.answer}, nil).Findings
		if c.want == "" {
			require.Empty(t, found, c.answer)
			continue
		}
		require.Len(t, found, 1, c.want)
		require.Contains(t, found[0].Saw, c.want)
	}
}

func TestBackupClasses(t *testing.T) {
	type said = map[string]string
	guest := []string{"100"}
	// failed is a task of pve1 that failed some days ago. With a job, that job has started it.
	failed := func(days int, id, job, result string) said {
		upid := fmt.Sprintf("UPID:pve1:0001:0002:%08X:vzdump:%s:root@pam:", now-days*day+3600, id)
		return said{"u_backup_tasks": fmt.Sprintf("%s 0003 %s\n/jobs/vzdump-%s.json:%[1]s\n", upid, result, job)}
	}
	for name, c := range map[string]struct {
		pve1, pve2 said
		want       health.Backups
	}{
		"overdue":          {said{"u_backups": backupLog(3, "INFO")}, nil, health.Backups{Overdue: guest}},
		"weekly, by cron":  {said{"u_backups": backupLog(3, "INFO"), "u_jobs": "", "u_cron": "0 2 * * 6  root vzdump 99 100 --quiet 1\n"}, nil, health.Backups{Current: 1}},
		"disabled in cron": {said{"u_jobs": "", "u_cron": "#0 2 * * 6 root vzdump --all 1\n"}, nil, health.Backups{Uncovered: guest}},
		"failed":           {said{"u_backups": backupLog(1, "ERROR")}, nil, health.Backups{Failed: guest}},
		"failed early":     {failed(1, "100", "", "no lock"), nil, health.Backups{Failed: guest}},
		"its job failed":   {failed(1, "", "j", "hook script failed"), nil, health.Backups{Failed: guest}},
		"its storage":      {failed(1, "", "", "could not activate storage 'local'"), nil, health.Backups{Failed: guest}},
		"another storage":  {failed(1, "", "", "could not activate storage 'nas'"), nil, health.Backups{Current: 1}},
		"another guest":    {failed(1, "101", "j", "job errors"), nil, health.Backups{Current: 1}},
		"another node":     {nil, failed(1, "", "j", "no lock"), health.Backups{Current: 1}},
		"succeeded since":  {failed(2, "100", "j", "no lock"), nil, health.Backups{Current: 1}},
		"running":          {said{"u_backups": backupLog(1, "")}, nil, health.Backups{Running: 1}},
		"cut off":          {said{"u_backups": backupLog(2, "")}, nil, health.Backups{Failed: guest}},
		"never":            {said{"u_backups": ""}, nil, health.Backups{Never: guest}},
		"migrated":         {said{"u_backups": backupLog(2, "ERROR")}, said{"u_backups": backupLog(1, "INFO")}, health.Backups{Current: 1}},
		"a silent node":    {said{"u_backups": ""}, said{"down": "no route"}, health.Backups{Unknown: guest}},
		"not joined":       {nil, said{"conf": "rc1|No such file or directory", "localconf": "rc1|No such file or directory", "guests": `{"ids":{"7":{"node":"pve2","type":"lxc"}}}`}, health.Backups{Current: 1, Unknown: []string{"7"}}},
		"unreadable jobs":  {said{"u_jobs": "rc1|I/O error"}, nil, health.Backups{Error: "I/O error"}},
	} {
		require.Equal(t, c.want, readMaintenanceOf(t, c.pve1, c.pve2).Backups, name)
	}
}

func TestASilentNodeMakesTotalsPartial(t *testing.T) {
	require.Equal(t, health.Totals{ListsAge: time.Minute}, readMaintenanceOf(t, nil, nil).Totals())
	p := health.Tally{Partial: true}
	want := health.Totals{Updates: p, Security: p, Reboots: p, Certificates: p, Subscriptions: p, ListsAge: time.Minute}
	require.Equal(t, want, readMaintenanceOf(t, nil, map[string]string{"down": "no route"}).Totals())
}

// limitOf is a node that only notes the limit of its command.
type limitOf struct {
	transport.Conn
	limit time.Duration
}

func (l *limitOf) Run(_ context.Context, c transport.Command) (transport.Result, error) {
	l.limit = c.Timeout
	return transport.Result{}, context.DeadlineExceeded
}

func TestANodeHasAllTheTimeThatTheCallerGives(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
	defer cancel()
	var node limitOf
	connect := func(context.Context, string) (transport.Conn, error) { return &node, nil }
	health.ReadWithMaintenance(ctx, []string{"pve1"}, connect, health.UpdateCache{}, &health.BackupLists{})
	require.Greater(t, node.limit, time.Hour)
}
