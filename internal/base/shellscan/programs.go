package shellscan

import (
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
)

const (
	guestVerbs   = "start stop shutdown reboot reset suspend resume set create destroy clone migrate resize snapshot delsnapshot rollback template unlock restore"
	packageVerbs = "install reinstall remove purge autoremove update upgrade dist-upgrade full-upgrade clean"
)

// subcommands lists, for a program and its leading operands, the next operands that change the host. "*" is any operand.
var subcommands = map[string]string{
	"systemctl":     "start stop restart try-restart reload reload-or-restart kill enable disable mask unmask isolate daemon-reload reset-failed reboot poweroff halt kexec",
	"service *":     "start stop restart reload",
	"qm":            guestVerbs,
	"pct":           guestVerbs,
	"pvesh":         "create set delete",
	"pvecm":         "add addnode create delnode expected updatecerts qdevice",
	"pvesm":         "add set remove alloc free",
	"pveum *":       "add modify delete",
	"pvenode":       "startall stopall migrateall",
	"pvesr":         "create-local-job delete disable enable update run schedule-now",
	"pveceph":       "init install purge start stop",
	"pveceph *":     "create destroy set",
	"ha-manager":    "add set remove migrate relocate crm-command groupadd groupset groupremove",
	"ceph osd":      "set unset set-group unset-group add-noout rm-noout in out down rm purge destroy reweight",
	"ceph osd pool": "create delete rm set rename",
	"ceph config":   "set rm",
	"ceph mgr":      "fail",
	"rbd":           "create rm remove resize",
	"rbd snap":      "create rm remove purge rollback",
	"zfs":           "create destroy set snapshot rollback rename receive recv",
	"zpool":         "create destroy add remove attach detach replace online offline export scrub clear set",
	"apt":           packageVerbs,
	"apt-get":       packageVerbs,
	"apt-mark":      "hold unhold auto manual",
	"ip *":          "add del delete set replace flush",
}

// dryRunFlags are the short flags with which a program only reports what it would do.
var dryRunFlags = map[string]string{"apt": "s", "apt-get": "s", "zfs": "n", "zpool": "n", "ifreload": "ns", "ifup": "ns", "ifdown": "n", "kill": "0l", "pkill": "0", "killall": "0l"}

const (
	readOnlyFlags = "--help --version --dry-run --simulate --just-print --no-act --print-uris --assume-no --syntax-check --test --show"
	alwaysChange  = "reboot poweroff halt shutdown kill pkill killall vzdump qmrestore ifreload ifup ifdown umount lvcreate lvremove useradd userdel usermod chpasswd"
	changeFiles   = "rm rmdir mv touch mkdir chmod chown chgrp truncate tee shred"
	changeLast    = "cp ln install"
	wrappers      = "sudo env nice nohup timeout exec xargs"
)

func among(list, word string) bool { return slices.Contains(strings.Fields(list), word) }

func scanCommand(argv []string, depth int) string {
	if len(argv) == 0 || depth > maxDepth {
		return ""
	}
	program, args := path.Base(argv[0]), argv[1:]
	operands := slices.DeleteFunc(slices.Clone(args), func(arg string) bool { return strings.HasPrefix(arg, "-") })
	switch {
	case among(wrappers, program):
		return scanCommand(unwrap(args), depth+1)
	case among("sh bash dash", program) && hasFlag(args, "c") && len(operands) > 0:
		return scanScript(operands[0], depth+1)
	case hasFlag(args, dryRunFlags[program]), slices.ContainsFunc(args, func(arg string) bool { return among(readOnlyFlags, arg) }):
		return ""
	case among(alwaysChange, program):
		return program
	case program == "sysctl" && strings.Contains(strings.Join(operands, ""), "="):
		return "sysctl -w"
	case among(changeFiles, program):
		return changedFile(program, operands)
	case among(changeLast, program) && !hasFlag(args, "t"), program == "sed" && hasFlag(args, "i"):
		return changedFile(program, operands[max(len(operands)-1, 0):])
	}
	prefix := program
	for i, operand := range operands[:min(len(operands), 3)] {
		if among(subcommands[prefix], operand) || i == 1 && among(subcommands[program+" *"], operand) {
			return prefix + " " + operand
		}
		prefix += " " + operand
	}
	return ""
}

// unwrap skips a wrapper's own flags, numbers and variables.
func unwrap(args []string) []string {
	for i, arg := range args {
		if strings.IndexAny(arg, "-0123456789") != 0 && !strings.Contains(arg, "=") && (i == 0 || args[i-1] != "-u") {
			return args[i:]
		}
	}
	return nil
}

func hasFlag(args []string, letters string) bool {
	return slices.ContainsFunc(args, func(arg string) bool {
		return strings.HasPrefix(arg, "-") && !strings.HasPrefix(arg, "--") && strings.ContainsAny(arg, letters)
	})
}

func changedFile(program string, files []string) string {
	if file, ok := lists.Find(files, persistent); ok {
		return program + " " + file
	}
	return ""
}

// persistent reports whether a path is known to be neither a temporary file nor a stream.
func persistent(file string) bool {
	scratch := []string{"/tmp/", "/var/tmp/", "/run/lock/", "/dev/shm/", "/dev/null/", "/dev/std", "/dev/fd/", "/dev/tty", "/dev/tcp/", "/dev/udp/", "/proc/self/"}
	return path.IsAbs(file) && !slices.ContainsFunc(scratch, func(prefix string) bool { return strings.HasPrefix(path.Clean(file)+"/", prefix) })
}
