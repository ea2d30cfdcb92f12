package checklist

import (
	"regexp"
	"sync"

	"github.com/pxrun/pxrun/lab/pvetool"
)

var (
	maxfilesSetting = regexp.MustCompile(`(?m)^maxfiles:`)
	maxfilesOption  = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`(?m)^[^#\n]*vzdump.* --?maxfiles\b`)
	})
	monitorRole = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`(?m)^role:[^:]+:.*\bVM\.Monitor\b`)
	})
	legacySection = regexp.MustCompile(`(?m)^(filter|group).*`)
	sysctlSetting = regexp.MustCompile(`(?m)^\s*[^\s#;]`)
)

// legacySettings looks for settings that Proxmox VE 9 no longer reads.
func (r *run) legacySettings() {
	const maxfiles = "%s - parameter 'maxfiles' was deprecated"
	r.logIf(maxfilesSetting.MatchString(r.read("/etc/vzdump.conf")), fail, maxfiles, "/etc/vzdump.conf")
	for _, s := range r.storageConfig() {
		r.logIf(s.Values["maxfiles"] != "", fail, maxfiles, "storage '"+s.ID+"'")
	}
	r.logIf(maxfilesOption().MatchString(r.read("/etc/pve/vzdump.cron")), fail, maxfiles, "/etc/pve/vzdump.cron")
	for _, file := range r.files("/etc/pve/priv", ".cred") {
		r.log(warn, "CIFS credentials '%s' will be moved", file)
	}
	if roles := monitorRole().FindAllString(r.read("/etc/pve/user.cfg"), -1); roles != nil {
		r.log(notice, "Proxmox VE 9 replaced the ambiguously named 'VM.Monitor' privilege")
		r.log(fail, "%d custom role(s) use the to-be-dropped 'VM.Monitor' privilege", len(roles))
	}
	r.notifications()
	r.sdnDatabase("IPAM", "/etc/pve/priv/ipam.db", "/etc/pve/sdn/pve-ipam-state.json")
	r.sdnDatabase("MAC", "/etc/pve/priv/macs.db", "/etc/pve/sdn/mac-cache.json")
	r.logIf(!r.upgraded && sysctlSetting.MatchString(r.read("/etc/sysctl.conf")), warn, "Deprecated config '/etc/sysctl.conf' contains settings")
}

func (r *run) notifications() {
	sections := legacySection.FindAllStringSubmatch(r.read("/etc/pve/notifications.cfg"), -1)
	for _, s := range sections {
		r.log(fail, "found legacy '%s' section: %s", s[1], s[0])
	}
	r.logIf(sections != nil, fail, "Any modification to the notification configuration removes them")
	before := r.counts[fail]
	for _, job := range pvetool.ParseSections(r.read("/etc/pve/jobs.cfg")) {
		for _, option := range []string{"notification-policy", "notification-target"} {
			r.logIf(job.Values[option] != "", fail, "found legacy '%s' option for job '%s'", option, job.ID)
		}
	}
	r.logIf(r.counts[fail] > before, fail, "Changing the backup job configuration removes them")
}

func (r *run) sdnDatabase(kind, legacy, current string) {
	switch {
	case !r.exists(legacy):
		r.log(pass, "No legacy %s DB found.", kind)
	case r.exists(current):
		r.log(notice, "Found leftover legacy %s DB file in '%s'.", kind, legacy)
	default:
		r.log(fail, "Found %s DB file in '%s' that has not been migrated!", kind, legacy)
	}
}
