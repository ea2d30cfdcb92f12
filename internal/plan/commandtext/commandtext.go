// Package commandtext recognises programs in a reading command. Existing sites rely on its patterns: do not change or extend them.
package commandtext

import "github.com/pxrun/pxrun/internal/base/lazy"

var volatileCode = lazy.Compile(
	`(?:^|[\s;&|(\x60]|bin/)(?:date|mktemp|uuidgen|shuf|pwgen|openssl rand)(?:$|[\s;&|)\x60])|/u?random\b|\$RANDOM\b`)

// IsVolatile reports whether a command is known to use the clock or random numbers. It is the default of the argument volatile.
func IsVolatile(command string) bool { return volatileCode.MatchString(command) }

var remoteCode = lazy.Compile(`/(etc|mnt)/pve\b|\b(qm|pct|pve(sh|cm|sm|um|sr|ceph)|ha-manager|corosync-\w+|ceph|rbd|rados|` +
	`zfs|lvs|ssh|curl|wget|ping|nc|dig|psql|mysql|mariadb|etcdctl|kubectl|patronictl)\b`)

// ReadsOtherMachines reports whether a command is known to show the state of other machines. It is only a safety net for a
// killed script whose answers are lost. Plans assume that every command may read any machine.
func ReadsOtherMachines(command string) bool { return remoteCode.MatchString(command) }
