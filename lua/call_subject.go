package lua

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/preview"
	"github.com/pxrun/pxrun/internal/plan/replay"
)

// When a script is resumed, package replay must know whether a recorded read may have been affected by a change of the
// same run. This file tells it what each call of the script API reads or changes. That is the call's subject, such as
// "guest/100", "host/pve1" or "host/pve1/motd".
//
// In all functions, name is the API function, such as "host:write". args[0] is the receiver of a method, or the module
// name of a call of task.

// changedSubject returns the host, file, guest or other thing that a call may change.
func changedSubject(name string, args []Value) replay.Subject {
	receiver, found := subjectOf(args)
	switch {
	case name == "notify" || name == "report.save":
		return replay.Notification
	case strings.HasPrefix(name, "http."):
		return replay.Server
	case !found: // not a method of a host or guest
		return replay.Anything
	case receiver.Guest != 0: // a guest ID
		return replay.Subject(fmt.Sprint("guest/", receiver.Guest))
	case name == "host:read" || name == "host:write":
		// The folder is omitted, because links often give one file several paths.
		return replay.Subject("host/" + receiver.Host + "/" + path.Base(fmt.Sprint(args[1])))
	}
	return replay.Subject("host/" + receiver.Host)
}

// readSubject returns the thing that a call has read, assuming that the call changed nothing. It returns "" for a
// function that is called only for its effect.
//
// A read has the same subject as a change of the same thing, so changedSubject builds both. For example, host:read and
// host:write of /etc/motd on pve1 both have the subject "host/pve1/motd".
func readSubject(name string, args, results []Value) replay.Subject {
	if name == "cluster:guest" {
		// cluster:guest(100) reads the guest that it returns, so results[0] takes the place of the receiver.
		return changedSubject(name, results)
	}
	source := sourceOf(name)
	readsAPI := source == preview.Cluster || source == preview.Server // any change may show in the cluster's API or over HTTP
	looksInsideMachine := source == preview.Host || source == preview.Guest
	readsGuestSettings := name == "guest:config" || name == "guest:snapshots"
	switch {
	case readsAPI || (looksInsideMachine && mayReadOtherMachines(name, args)):
		return replay.Anything
	case looksInsideMachine || readsGuestSettings:
		return changedSubject(name, args)
	}
	return ""
}

// clusterFileAliases are Proxmox VE's symbolic links into /etc/pve, and the copy of corosync.conf that it keeps up to date.
var clusterFileAliases = []string{
	"/etc/ceph/ceph.conf", "/etc/cron.d/vzdump", "/etc/ssh/ssh_known_hosts", "/root/.ssh/authorized_keys", "/etc/corosync/corosync.conf",
}

// mayReadOtherMachines reports whether a method of a host or guest can see changes that were made elsewhere. Any command
// can, and so can the read of a file that hosts share, as in /etc/pve.
func mayReadOtherMachines(name string, args []Value) bool {
	if name == "host:read" {
		file := path.Clean(fmt.Sprint(args[1]))
		return certainty.IsShared(file) || slices.Contains(clusterFileAliases, file)
	}
	return isCommand(name)
}

func isCommand(name string) bool {
	return strings.HasSuffix(name, ":run") || strings.HasSuffix(name, ":query")
}

// writtenFile returns texts that identify the hosts and the path of the file that a call manages, or nil for other calls.
func writtenFile(name string, args []Value) []string {
	if name == "host:write" {
		return appendTexts(appendTexts(nil, args[0]), args[1])
	}
	if name == "task" && slices.Contains([]string{"file", "template", "line"}, fmt.Sprint(args[0])) {
		options := optionsOf(args)
		return appendTexts(appendTexts(nil, options["hosts"]), options["path"])
	}
	return nil
}

// subjectOf returns the host name or the guest ID of values[0]. found is false if that value is neither a host nor a guest.
func subjectOf(values []Value) (about preview.Subject, found bool) {
	if len(values) == 0 {
		return about, false
	}
	switch v := values[0].(type) {
	case hostObject:
		return preview.Subject{Host: v.Name()}, true
	case guestObject:
		about.Guest, found = v.Fields()["id"].(int)
	}
	return about, found
}

const readsNothing preview.Source = 0

// sourceOf returns the kind of thing that an API function reads.
func sourceOf(function string) preview.Source {
	switch function {
	case "host:run", "host:query", "host:read", "host:facts":
		return preview.Host
	case "guest:run", "guest:query", "cluster:guest":
		return preview.Guest
	}
	switch {
	case strings.HasPrefix(function, "guest:"): // those that change a guest read it first
		return preview.GuestConfig
	case strings.HasPrefix(function, "cluster:"):
		return preview.Cluster
	case strings.HasPrefix(function, "http."):
		return preview.Server
	}
	return readsNothing
}
