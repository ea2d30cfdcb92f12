package storage

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

var (
	noWord     = lazy.Compile(`[^\pL\pN]+`)
	loggedNode = lazy.Compile(`(?i)(?:Client name|\bnode)[:= ]+'?([a-z0-9-]+)`)
)

// NodeInNotes is the one of some nodes that a backup's notes name, as {{node}} in a job's template does; else "".
// The guest's own name may hold that of a node, and so may the name of another node.
func NodeInNotes(notes, guest string, nodes []string) string {
	words := func(text string) string { return " " + noWord.ReplaceAllString(strings.ToLower(text), "  ") + " " }
	rest := words(notes)
	if guest != "" {
		rest = strings.Replace(rest, words(guest), " / ", 1)
	}
	var named []string
	for _, node := range slices.SortedFunc(slices.Values(nodes), func(a, b string) int { return len(b) - len(a) }) {
		if strings.Contains(rest, words(node)) {
			named = append(named, node)
			rest = strings.ReplaceAll(rest, words(node), " / ")
		}
	}
	return sole(named)
}

// NodeInLog is the one of some nodes that a backup's log names; else "". vzdump itself names none, but a hook may, and
// proxmox-backup-client does for a container (proxmox-backup 3.2, create_backup).
func NodeInLog(log string, nodes []string) string {
	var named []string
	for _, found := range loggedNode.FindAllStringSubmatch(log, -1) {
		if slices.Contains(nodes, found[1]) {
			named = lists.AppendNew(named, found[1])
		}
	}
	return sole(named)
}

func sole(names []string) string {
	if len(names) != 1 {
		return ""
	}
	return names[0]
}

// downloadLog asks the server's API: the client restores only what the manifest lists, and the log is added later.
const downloadLog = `use PVE::APIClient::LWP; use URI;
my ($id, $host, $port, $user, $print, $store, @query) = @ARGV;
open(my $file, "<", "/etc/pve/priv/storage/$id.pw") or die "$!\n";
chomp(my $secret = <$file>);
my @login = $user =~ /!/ ? (apitoken => "PBSAPIToken=$user:$secret") : (username => $user, password => $secret);
push @login, cached_fingerprints => { uc($print) => 1 } if $print;
my $api = PVE::APIClient::LWP->new(@login, host => $host, port => $port, timeout => 7, cookie_name => "PBSAuthCookie");
$api->login() if $user !~ /!/;
my $url = URI->new("https://server/api2/json/admin/datastore/$store/download-decoded");
$url->host($host);
$url->port($port);
$url->query_form(@query, "file-name" => "client.log.blob");
my $answer = $api->{useragent}->get($url);
print substr($answer->content, 0, 16384) if $answer->is_success;`

// ReadBackupLog is the beginning of a backup's log, if that can be read and may name a node. A server cannot decode an
// encrypted one.
func ReadBackupLog(ctx context.Context, conn transport.Conn, s config.Section, b Backup) string {
	c, v := transport.Command{Timeout: 20 * time.Second}, s.Values
	switch {
	case s.Type == "pbs" && b.Kind == "ct" && b.Key == "":
		c.Argv = []string{
			"perl", "-e", downloadLog, "--", s.ID, v["server"], cmp.Or(v["port"], "8007"), ServerUser(s),
			v["fingerprint"], v["datastore"],
			"backup-type", b.Kind, "backup-id", strconv.Itoa(b.Guest), "backup-time", strconv.FormatInt(b.Time.Unix(), 10),
		}
		if v["namespace"] != "" {
			c.Argv = append(c.Argv, "ns", v["namespace"])
		}
	case v["path"] != "":
		name, _ := nameOfArchive(b.Volume)
		c.Argv = []string{"head", "-c", "16384", "--", path.Join(v["path"], backupFolder(s), string(name)+".log")}
	default:
		return ""
	}
	r, _ := conn.Run(ctx, c) // a restore needs no log
	return string(r.Stdout)
}

// backupFolder is where a storage has its backups, below its path.
func backupFolder(s config.Section) string {
	return cmp.Or(config.ParseProperties(s.Values["content-dirs"], "")["backup"], "dump")
}

// ServerUser is the user or token with which a storage logs in to its Backup Server.
func ServerUser(s config.Section) string { return cmp.Or(s.Values["username"], "root@pam") }
