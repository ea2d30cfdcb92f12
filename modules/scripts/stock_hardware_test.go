package scripts_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/stretchr/testify/require"
)

func replaceProgram(t *testing.T, on *labkit.Target, name, script string) {
	require.NoError(t, on.Lab.Machine("pve1").FS.WriteFile("/usr/local/bin/"+name, []byte("#!/bin/sh\n"+script), 0o755))
}

// The answers have the fields that smartctl 7.4 prints for such disks.
func TestWhatSMARTSaysOfOneDisk(t *testing.T) {
	const passed = `"smart_status": {"passed": true}`
	attribute := func(id, raw int) string {
		return fmt.Sprintf(`%s, "ata_smart_attributes": {"table": [{"id": %d, "name": "A", "raw": {"value": %d}}]}`, passed, id, raw)
	}
	synctest.Test(t, func(t *testing.T) {
		pve1 := labkit.New(t, 1, nil)
		for _, c := range []struct {
			answer  string
			exit    int
			outcome string
		}{
			{attribute(187, 900), 0, "fail"}, {attribute(187, 0), 64, "pass"},
			{attribute(5, 6000), 0, "fail"}, {attribute(5, 8), 0, "pass"}, {attribute(5, 2000<<32), 0, "pass"},
			{passed + `, "scsi_grown_defect_list": 4000`, 0, "fail"},
			{passed + `, "scsi_error_counter_log": {"read": {"total_uncorrected_errors": 0}, "write": {"total_uncorrected_errors": 120}}`, 0, "fail"},
			{passed + `, "scsi_grown_defect_list": 0, "scsi_error_counter_log": {"read": {"total_uncorrected_errors": 0}}`, 4, "pass"},
			{`"smart_support": {"available": true, "enabled": true}`, 4, "fail"},
			{`"smart_support": {"available": true, "enabled": false}`, 0, "pass"},
			{`"smart_support": {"available": false}`, 4, "pass"},
		} {
			replaceProgram(t, pve1, "smartctl", fmt.Sprintf(`case "$*" in
*--scan*) echo '{"devices": [{"name": "/dev/sda", "info_name": "/dev/sda", "type": "scsi"}, {"name": "/dev/sdb", "info_name": "/dev/sdb", "type": "scsi"}]}' ;;
*sda) echo '{%s}' ;;
-i*"-l error"*) echo '{%s}'; exit %d ;;
esac`, passed, c.answer, c.exit))
			outcome, reading := verdict(t, pve1, "smart_health", "")
			require.Equal(t, c.outcome, outcome, "%s: %s", c.answer, reading)
		}
	})
}

func TestEachCertificateOfAChainIsChecked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pve1 := labkit.New(t, 1, nil)
		public, key, err := ed25519.GenerateKey(nil)
		require.NoError(t, err)
		valid := func(fromDay, untilDay int) string {
			now := time.Now()
			template := &x509.Certificate{NotBefore: now.AddDate(0, 0, fromDay), NotAfter: now.AddDate(0, 0, untilDay)}
			der, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
			require.NoError(t, err)
			return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
		}
		good, soon := valid(-1, 90), valid(-1, 1)
		for _, c := range []struct{ chain, outcome, says string }{
			{good + good + good, "pass", "3 certificates"},
			{good + soon + good, "fail", "(certificate 2)"},
			{good + good + soon, "fail", "(certificate 3)"},
			{valid(30, 90), "fail", "chain.pem"},
			{good + good[:100], "error", "chain.pem"},
		} {
			require.NoError(t, pve1.Lab.Machine("pve1").FS.WriteFile("/root/chain.pem", []byte(c.chain), 0o600))
			expect(t, pve1, "certificate_expiry", `files = "/root/chain.pem"`, c.outcome, c.says)
		}
	})
}

func TestADeadCacheOrSpareClosesTheZFSGate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pve1 := labkit.New(t, 1, nil)
		expect(t, pve1, "zfs_health", "", "pass", "no ZFS pool")
		for devices, outcome := range map[string]string{
			`\tcache\n\t  sdc  ONLINE  0 0 0\n\tspares\n\t  sdd  AVAIL`: "pass",
			`\tcache\n\t  sdc  UNAVAIL  0 0 0`:                          "fail",
			`\tspares\n\t  sdd  FAULTED  corrupted data`:                "fail",
		} {
			replaceProgram(t, pve1, "zpool", `[ "$1" = list ] && printf 'tank\tONLINE\t1\n' && exit
printf 'config:\n\n\tNAME  STATE  READ WRITE CKSUM\n\ttank  ONLINE  0 0 0\n\t  sdb  ONLINE  0 0 0\n`+devices+`\n\nerrors: No known data errors\n'`)
			expect(t, pve1, "zfs_health", "", outcome, "tank")
		}
	})
}
