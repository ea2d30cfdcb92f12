package snapshot

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// Of each file only keys on its list get into a snapshot: what Proxmox adds some day, or an admin by hand, stays out until
// somebody has looked at it. Free text (comments, descriptions, notes) is on no list.
var allowed = map[string][]string{
	"corosync.conf": {
		"algorithm", "bindnetaddr", "clear_node_high_bit", "cluster_name", "config_version", "crypto_cipher", "crypto_hash", "crypto_model", "debug",
		"expected_votes", "host", "interface", "ip_version", "join", "knet_link_priority", "knet_mtu", "knet_ping_interval", "knet_ping_timeout",
		"knet_pong_count", "knet_transport", "link_mode", "linknumber", "model", "name", "netmtu", "nodeid", "port", "provider", "quorum_votes",
		"ring0_addr", "ring1_addr", "ring2_addr", "ring3_addr", "ring4_addr", "ring5_addr", "ring6_addr", "ring7_addr", "secauth", "tls", "to_syslog",
		"token", "token_coefficient", "token_retransmits_before_loss_const", "transport", "two_node", "version", "votes", "wait_for_all", "consensus",
		"last_man_standing", "auto_tie_breaker", "heuristics", "sync_timeout", "timeout", "tie_breaker", "connect_timeout",
	},
	"datacenter.cfg": {
		"bwlimit", "console", "crs", "fencing", "ha", "keyboard", "language", "mac_prefix", "max_workers", "migration", "migration_unsecure", "next-id",
	},
	"ceph.conf": {
		"auth_client_required", "auth_cluster_required", "auth_service_required", "cluster_network", "filestore_xattr_use_omap", "fsid", "host", "keyring",
		"mds_standby_for_name", "mds_standby_replay", "mon_allow_pool_delete", "mon_host", "ms_bind_ipv4", "ms_bind_ipv6", "osd_pool_default_min_size",
		"osd_pool_default_size", "public_addr", "public_network",
	},
	"storage.cfg": {
		"base", "blocksize", "bwlimit", "content", "content-dirs", "create-base-path", "create-subdirs", "data-pool", "datastore", "disable", "domain",
		"export", "fingerprint", "format", "fs-name", "fuse", "is_mountpoint", "iscsiprovider", "krbd", "lun", "max-protected-backups", "maxfiles", "mkdir", "monhost",
		"mountpoint", "namespace", "nodes", "options", "path", "pool", "port", "portal", "preallocation", "prune-backups", "saferemove",
		"saferemove_throughput", "server", "server2", "share", "shared", "smbversion", "snapshot-as-volume-chain", "sparse", "subdir", "tagged_only",
		"target", "thinpool", "transport", "username", "vgname", "volume", "managed-multipath", "portals", "subsysnqn",
	},
	"replication.cfg": {"disable", "rate", "remove_job", "schedule", "source", "target"},
	"jobs.cfg": {
		"all", "bwlimit", "compress", "enabled", "exclude", "fleecing", "ionice", "mailnotification", "mode", "node", "notification-mode", "pool",
		"prune-backups", "protected", "remove", "repeat-missed", "schedule", "storage", "vmid", "zstd", "notification-policy", "notification-target",
	},
	"ha/resources.cfg": {"failback", "group", "max_relocate", "max_restart", "state", "type", "auto-rebalance"},
	"ha/groups.cfg":    {"nodes", "nofailback", "restricted", "type"},
	"ha/rules.cfg":     {"affinity", "disable", "nodes", "resources", "strict"},
}

// guestKeys are the options of a guest's config that are kept besides those that decide where it can run.
const guestKeys = `agent|balloon|bios|boot|cpulimit|cpuunits|freeze|hotplug|meta|migrate_downtime|migrate_speed|numa|ostype|` +
	`parent|protection|runningcpu|runningmachine|scsihw|shares|snaptime|startup|swap|unprivileged|vcpus|vmgenid`

var snippetName = lazy.Compile(`snippets/[^,\s]+`)

// HideSnippets replaces the names of snippets, which are free text, in the same way in configs and in paths.
func HideSnippets(text string) string {
	return snippetName.ReplaceAllStringFunc(text, func(name string) string {
		return fmt.Sprintf("snippets/%.4x", sha256.Sum256([]byte(name)))
	})
}

var (
	// userInfo are credentials in an address: https://user:password@host.
	userInfo = lazy.Compile(`://[^/@\s]+@`)
	// telling are parts of option lists that hold a secret or lead to one.
	telling = lazy.Compile(`(?i)pass|secret|cred|token|privkey|apikey`)
)

// clean takes credentials out of a value: those in addresses, and those in lists of mount options and the like.
func clean(value string) string {
	value = userInfo.ReplaceAllString(value, "://")
	if !telling.MatchString(value) {
		return value
	}
	parts := slices.DeleteFunc(strings.Split(value, ","), telling.MatchString)
	return strings.Join(parts, ",")
}

// HasCredentials reports whether an address or a list of mount options seems to hold a secret, or to lead to one.
func HasCredentials(value string) bool { return clean(value) != value }

// keep reduces a file of /etc/pve to what its list allows.
func keep(name string, text []byte) string {
	keys, known := allowed[name]
	switch {
	case name == "user.cfg":
		return keepPools(string(text))
	case strings.HasPrefix(name, "mapping/"):
		return keepMappings(string(text))
	case !known:
		return ""
	case name == "corosync.conf":
		return keepBlocks(string(text), keys)
	case name == "ceph.conf":
		return keepSettings(string(text), keys)
	case name == "datacenter.cfg":
		return keepLines(string(text), keys)
	}
	return keepSections(text, keys)
}

func keepSections(text []byte, keys []string) string {
	sections, _ := config.ParseSections(text)
	for i := range sections {
		for key, value := range sections[i].Values {
			if !slices.Contains(keys, key) {
				delete(sections[i].Values, key)
				continue
			}
			sections[i].Values[key] = clean(value)
		}
	}
	return config.FormatSections(sections)
}

// keepMappings reduces a file of resource mappings to what decides where a guest can run. Its sections have no type, and repeat "map".
func keepMappings(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		switch key, value, _ := strings.Cut(strings.TrimSpace(line), " "); {
		case key == "map":
			b.WriteString("\tmap node=" + config.ParseProperties(value, "")["node"] + "\n")
		case key == "live-migration-capable", value == "" && !strings.ContainsAny(line[:1], " \t#"):
			b.WriteString(line)
		}
	}
	return b.String()
}

// keepBlocks reduces a corosync.conf; its blocks stay, whatever their names.
func keepBlocks(text string, keys []string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(strings.TrimRight(line, "\r\n"), "#")
		bare := strings.TrimSpace(line)
		key, value, isKey := strings.Cut(bare, ":")
		switch {
		case bare == "", bare == "}", strings.HasSuffix(bare, "{"):
			b.WriteString(strings.TrimRight(line, " \t") + "\n")
		case isKey && slices.Contains(keys, strings.TrimSpace(key)):
			b.WriteString(line[:len(line)-len(strings.TrimLeft(line, " \t"))] + strings.TrimSpace(key) + ": " + strings.TrimSpace(value) + "\n")
		}
	}
	return b.String()
}

// keepSettings reduces a ceph.conf.
func keepSettings(text string, keys []string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		bare := strings.TrimSpace(line)
		key, value, isKey := strings.Cut(bare, "=")
		key = config.CephKey(key)
		switch {
		case strings.HasPrefix(bare, "[") && strings.HasSuffix(bare, "]"):
			b.WriteString(bare + "\n")
		case isKey && slices.Contains(keys, key):
			b.WriteString("\t" + key + " = " + clean(strings.TrimSpace(value)) + "\n")
		}
	}
	return b.String()
}

func keepLines(text string, keys []string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		key, value, ok := strings.Cut(strings.TrimSpace(line), ":")
		if ok && slices.Contains(keys, key) {
			b.WriteString(key + ": " + clean(strings.TrimSpace(value)) + "\n")
		}
	}
	return b.String()
}

// keepPools leaves of user.cfg the members of the resource pools.
func keepPools(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		f := strings.Split(strings.TrimSpace(line), ":")
		if len(f) >= 4 && f[0] == "pool" {
			b.WriteString("pool:" + f[1] + "::" + f[3] + "::\n")
		}
	}
	return b.String()
}

// keepConfig reduces a guest's config. Of an option that pxrun does not know, only the name is kept.
func keepConfig(kind guest.Kind, text string) string {
	var b strings.Builder
	skip := false
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "[") && strings.HasSuffix(line, "]") {
			skip = strings.Contains(line, ":") && line != "[pve:pending]"
			b.WriteString("\n" + line + "\n")
			continue
		}
		key, value, needed := guest.ReduceLine(kind, line)
		if skip || !needed && !slices.Contains(strings.Split(guestKeys, "|"), key) {
			continue
		}
		b.WriteString(key + ": " + clean(HideSnippets(value)) + "\n")
	}
	return b.String()
}

// keepSource reduces a file of apt's sources: comments go, and credentials in addresses.
func keepSource(text string) string {
	var b strings.Builder
	key := false // a key block in the file itself
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\r\n")
		if key = key && strings.HasPrefix(line, " "); key || strings.HasPrefix(strings.TrimSpace(line), "#") {
			continue
		}
		if name, value, ok := strings.Cut(line, ":"); ok && strings.EqualFold(name, "signed-by") && strings.TrimSpace(value) == "" {
			key = true
			continue
		}
		b.WriteString(userInfo.ReplaceAllString(line, "://") + "\n")
	}
	return strings.TrimLeft(b.String(), "\n")
}
