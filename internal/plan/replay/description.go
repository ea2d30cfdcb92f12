package replay

// The journal identifies a script's call only by a digest. To decide whether a resume must repeat the call, this package needs
// to know more: for example, that the call ran a command on pve1, and that the command printed "active".
//
// The Lua interpreter supplies these facts, in the two types of this file, during a dry run: an execution of the script that
// changes nothing, and in which a call may be given another result to see how the script reacts.

// Answer is the result of a read, in several forms. The examples are for a file that contains abc.
type Answer struct {
	Value        string // JSON, which is stored and compared; "" if the answer is unknown
	Text         string // abc, as the user sees it
	SingleString string // abc; "" if the result is not exactly one string
	ChecksumText string // JSON whose checksum is compared with those of earlier answers; "" unless just read from the host

	// A dry run that gets one of these instead of Value shows which later calls depend on the text.
	WithOtherText  string // Value with "0" in place of "abc"
	WithLongerText string // Value with "abc1" in place of "abc"

	Failed      bool // the read has raised an error
	DoNotRecord bool // that error says nothing about the data, like a lost connection, so RecordAnswers omits it
	Secret      bool // the answer contains a known secret
}

// A call such as host:write reads no data, but declares a state. When it is checked again, Answer.Value is one of these verdicts.
const (
	InEffect    = "in effect"
	NotInEffect = "not in effect"
)

func isStateVerdict(value string) bool { return value == InEffect || value == NotInEffect }

// Description has the facts about a call that the journal lacks. The examples are for host:run("apt update") on pve1.
type Description struct {
	Function  string   // "host:run"
	Arguments []string // the texts from which the call's digest is made
	Label     string   // "host:run apt update", for the user
	Host      string   // "pve1", for the user
	Machine   Subject  // "host/pve1"
	Reads     Subject  // what the call reads, such as a file; "" if it is only made for its effect
	fileWrite address  // stands for "the Nth write of this path on these hosts", whatever the content; zero for other calls

	IsCommand bool
	Unchecked bool // the command has check = false, so a bad exit status raises no error
	HasOutput bool // the command has printed text
	Volatile  bool // the command prints the time or random numbers
	Cached    bool // Proxmox VE answers from a cache, which shows a change only after cacheAge

	FirstAnswer Answer // the recorded result
	// ResultIfSuccess is a corrected FirstAnswer.Value: a bad exit status becomes 0, and a missing file becomes an empty one. It is
	// "" if there is nothing to correct. A dry run with it shows whether the bad result has stopped the script.
	ResultIfSuccess string
}

func (d Description) writesFile() bool { return d.fileWrite.key != "" }

// fileID is equal for all writes to the same path on the same hosts.
func (d Description) fileID() string { return d.fileWrite.digest() }
