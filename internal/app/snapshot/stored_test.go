package snapshot

import (
	"testing"

	"github.com/pxrun/pxrun/internal/testkit/storedkit"
	"github.com/stretchr/testify/require"
)

func TestStoredSnapshots(t *testing.T) {
	for release, text := range map[string]string{
		"c28e260": `{"pxrun_snapshot":1,"taken":"2026-11-22T01:02:03Z","pxrun":"0.1.0","from":"pve1","notes":["a"],
			"files":{"datacenter.cfg":"migration: secure\n"},"maintenance":["pve1"],
			"nodes":[{"name":"pve1","address":"192.0.2.11","online":true,"version":"9.0.11","kernel":"6.14.8-2-pve",
			"kernels":["6.14.8-2-pve"],"pin":"6.14.8-2-pve","next_pin":"6.14.8-2-pve","efi":true,"memory":8589934592,
			"cpus":4,"cpu_vendor":"AuthenticAMD","cpu_model":"EPYC","cpu_flags":["aes"],
			"interfaces":[{"name":"vmbr0","mtu":1500,"addresses":["192.0.2.11/24"]}],
			"disks":[{"device":"sda","names":["ata-A"],"size":512,"model":"M","serial":"S","spins":true,"system":true}],
			"packages":{"libc6":"2.41-12"},"lists_age":60,"updates_unknown":"old lists",
			"updates":[{"name":"libc6","from":"2.41-12","to":"2.41-13","origin":"Debian"}],
			"sources":{"/etc/apt/sources.list":"\n"},"subscribed":true,"storages":{"local":{"total":9,"used":1}}}],
			"guests":[{"id":100,"kind":"vm","node":"pve1","running":true,"config":"memory: 512\n"}],
			"ceph":{"packages":{"pve1":"19.2.3-pve2"},"mons":[{"id":"pve1","node":"pve1"}],
			"mgrs":[{"id":"pve1","node":"pve1"}],"mds":[{"id":"pve1","node":"pve1"}],"active_manager":"pve1",
			"osds":[{"id":1,"node":"pve1","host":"pve1","class":"ssd","weight":0.5,"device":"sdb","db":"sdc",
			"wal":"sdd","up":true,"in":true}],"buckets":[{"name":"pve1","kind":"host","parent":"default"}],
			"rules":[{"id":1,"name":"fast","root":"default","domain":"host","class":"ssd","per":2,"erasure":true}],
			"pools":[{"id":1,"name":"vm","size":3,"min_size":2,"pgs":32,"rule":"fast","profile":"p","autoscale":"on",
			"application":"rbd","target_ratio":0.5}],
			"filesystems":[{"name":"fs","metadata":"fs_metadata","data":"fs_data"}],
			"flags":["noscrub"],"node_flags":{"pve1":["noout"]},"health":["OSDMAP_FLAGS"]}}`,
		"42e63911": `{"pxrun_snapshot":1,"taken":"2026-11-22T01:02:03Z","from":"pve1","files":{},"ha_master":"pve1",
			"nodes":[{"name":"pve1","address":"192.0.2.11","online":true}],
			"backups":{"nas":{"unread":"no route"},"pbs":{"key":"0a:1b","list":[{"guest":100,"kind":"vm",
			"time":"2026-11-21T01:00:00Z","size":512,"verification":"ok","key":"0a:1b","config":"memory: 512\n"}]}}}`,
		"with progress": `{"pxrun_snapshot":1,"taken":"2026-11-22T01:02:03Z","from":"pve1","files":{},
			"nodes":[{"name":"pve1","address":"192.0.2.11","online":true,"progress":{"packages":{"libc6":"unpacked"},"monitored":true,
			"drain":{"run":"A","node":"pve1","since":1,"home":"moved","guests":[{"sid":"vm:100","guest":"vm 100","fate":"stopped"}]},
			"records":{"/var/lib/pxrun/kernel-pin":"boot_id @current-boot@\n"}}}],
			"guests":[{"id":100,"kind":"vm","node":"pve1","config":"memory: 512\n","returns_to":"pve2"}]}`,
		"with a census": `{"pxrun_snapshot":1,"taken":"2026-11-22T01:02:03Z","from":"pve1","files":{},
			"nodes":[{"name":"pve1","address":"192.0.2.11","online":true}],"census":{"vm 100":{"memory":"0a1b"}},
			"backups":{"pbs":{"list":[{"guest":100,"kind":"vm","time":"2026-11-21T01:00:00Z","size":512,"node":"pve1",
			"settings":{"memory":"0a1b"}}]}}}`,
	} {
		s, err := Parse([]byte(text))
		require.NoError(t, err, release)
		storedkit.Kept(t, text, s)
	}
}
