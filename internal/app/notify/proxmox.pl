# send a notification
#
# Standard input is JSON with "severity", "subject" and "body". The exit status is 0 once Proxmox VE has been given the message.
# The method send delivers at once, also where other calls queue. It returns no result: proxmox-notify only logs a line for each
# target, to standard error.
use strict;
use File::Temp;
use JSON::PP;
use PVE::INotify;
use PVE::Notify;

my $text = decode_json(join '', <STDIN>);
my $config = PVE::Notify::read_config();

# No template of Proxmox VE takes a free subject. An absolute name selects templates outside its folder.
my $folder = File::Temp->newdir('pxrun-notify.XXXXXX', TMPDIR => 1);
my %templates = ('subject.txt' => '{{subject}}', 'body.txt' => '{{body}}'); # Proxmox VE derives the HTML part
for my $part (keys %templates) {
    open(my $file, '>', "$folder/pxrun-$part.hbs") or die "cannot create a template: $!\n";
    print $file $templates{$part};
    close($file) or die "cannot write a template: $!\n";
}
my @template = ("$folder/pxrun");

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
    $config->send($text->{severity}, @template, $text, { type => 'pxrun', hostname => PVE::INotify::nodename() });
    exit;
}
waitpid($child, 0);
warn "could not notify all targets: the sender timed out or failed (status $?)\n" if $?;
