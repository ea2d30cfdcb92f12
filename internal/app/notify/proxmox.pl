# send a notification
#
# The argument is the name of the template. Standard input is JSON with "severity", "subject" and "body".
# The method send delivers at once, also where other calls queue. It returns no result: proxmox-notify only logs a line for each
# target, to standard error.
use strict;
use JSON::PP;
use PVE::INotify;
use PVE::Notify;

my @template = @ARGV; # Proxmox VE derives the HTML part from the plain text, and escapes it
my $text = decode_json(join '', <STDIN>);
my $config = eval { PVE::Notify::read_config() } or die "cannot read the notification settings from /etc/pve: $@";

my ($version) = qx(dpkg-query -W libpve-rs-perl) =~ /\s(\S+)/;
# Before 0.8.9 (Proxmox VE 8.1 and early 8.2), the caller passes the templates themselves.
@template = ('{{subject}}', '{{#verbatim-monospaced}}{{body}}{{/verbatim-monospaced}}') if $version =~ /^0\.8\.[0-8]$/;
# From 0.8.10 to 0.9.2 (late 8.2 and 8.3), the log goes only to the journal.
print "unlogged\n" if $version =~ /^0\.(8\.1\d|9\.[0-2])$/;

# Each target may take ten seconds, and pxrun waits for 15. A child sends, so that its timeout still leaves a result:
# otherwise the next node would repeat the message for the targets that have it.
my $child = fork // die "cannot fork: $!\n";
if (!$child) {
    alarm 12;
    my $fields = { type => 'pxrun', hostname => PVE::INotify::nodename() };
    # The library's exception is a hash, which Perl would print as its address.
    eval { $config->send($text->{severity}, @template, $text, $fields); 1 }
        or warn 'could not notify: ', ref $@ eq 'HASH' ? $@->{message} : $@, "\n";
    exit;
}
waitpid($child, 0);
warn 'could not notify all targets: the sender ', ($? == 14 ? 'timed out' : "failed with status $?"), "\n" if $?; # 14 is SIGALRM
