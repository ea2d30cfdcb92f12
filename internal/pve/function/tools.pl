# try the tools of Proxmox VE
# Each argument is "NAME PROGRAM ARGUMENT...". Prints "NAME OUTCOME REASON" for each.
# The tools spend most of their time loading the same modules, so they run in forks of one process that has loaded them.
use strict;
use POSIX ();

$| = 1;

# Returns why the code has failed in a child process, or nothing.
sub failure_of {
	my ($code) = @_;
	my $pid = open(my $errors, "-|") // return "fork: $!";
	if (!$pid) {
		open(STDERR, ">&", \*STDOUT);
		open(STDOUT, ">", "/dev/null");
		$code->();
		POSIX::_exit(127);
	}
	my ($last) = reverse grep { /\S/ && !/^(BEGIN|Compilation) failed/ } <$errors>;
	return if close $errors;
	chomp $last;
	return $last || ($? & 127 ? "signal " . ($? & 127) : "exit status " . ($? >> 8));
}

my $loaded = eval { require PVE::CLIHandler; require PVE::API2::Qemu };
eval q(END { POSIX::_exit($?) }); # skips the slow global destruction
for my $tool (splice @ARGV) {
	my ($name, $program, @arguments) = split " ", $tool;
	my $in_fork = sub {
		($0, @ARGV) = ("/usr/sbin/$program", @arguments);
		do $0;
	};
	# Only the failure of an ordinary start counts.
	my $failure = !$loaded || failure_of($in_fork);
	$failure &&= failure_of(sub { exec "/usr/sbin/$program", @arguments });
	print $failure ? "$name failed $program @arguments: $failure\n" : "$name works\n";
}
