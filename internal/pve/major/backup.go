package major

import (
	_ "embed"
	"net/url"
	"path"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// BackupDir holds what is saved on a node before the upgrade. Only root can read it.
const BackupDir = "/var/backups/pxrun-pve8"

const (
	keptFiles  = BackupDir + "/files"
	backupHead = "set -e; mkdir -p /var/backups; umask 077; mkdir -p " + BackupDir + "; cd " + BackupDir + "\n"
)

// BackupProbe prints something if the node has a complete backup from the last 24 hours.
var BackupProbe = transport.Command{Script: "find " + BackupDir + "/2*/config.db -mmin -1440 2>/dev/null || true"}

// Backup saves the node's configuration to a new directory, which gets its name once it is complete. tar exits 1 if a file changes
// meanwhile, as status files do. A plain copy of config.db would miss its write-ahead log.
var Backup = transport.Command{Mutates: true, Timeout: 10 * time.Minute, Script: "# save the configuration\n" + backupHead + shellfile.Fill(backupScriptFile)}

//go:embed backup.sh
var backupScriptFile string

// RevertPath is the script that reverts the repair of a finding.
func RevertPath(name string) string { return BackupDir + "/revert/" + url.PathEscape(name) + ".sh" }

// KeepOriginals stores the way back of a repair on the node. A second attempt keeps the copies of the first.
func KeepOriginals(name string, r Repair) transport.Command {
	lines := []string{safefile.Script("keep the originals", backupHead+"mkdir -p revert")}
	for _, file := range r.Files {
		from, to := shellescape.Quote(file), shellescape.Quote(keptFiles+file)
		lines = append(lines, "if [ -e "+from+" ] && [ ! -e "+to+" ]; then mkdir -p "+shellescape.Quote(path.Dir(keptFiles+file))+"; replace "+to+" <"+from+"; fi")
	}
	if file := shellescape.Quote(r.Appends); r.Appends != "" {
		lines = append(lines, "if [ -s "+file+` ] && [ -n "$(tail -c 1 `+file+`)" ]; then echo >>`+file+"; fi")
	}
	if r.Revert != "" {
		lines = append(lines, `printf 'set -e\n%s\n' `+shellescape.Quote(r.Revert)+" | replace "+shellescape.Quote(RevertPath(name)))
	}
	return transport.Command{Script: strings.Join(lines, "\n"), Mutates: true}
}

// restoreFiles is a script that puts the copies of files back.
func restoreFiles(files ...string) string {
	lines := lists.Map(files, func(file string) string { return shellescape.QuoteCommand([]string{"cp", keptFiles + file, file}) })
	return strings.Join(lines, "\n")
}
