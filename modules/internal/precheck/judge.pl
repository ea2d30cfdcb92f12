# Judges API calls without making them. Input: [{method, path, type, params, secrets}]. Output: {faults, names}.
use strict;
use JSON;
use POSIX ();
use PVE::Cluster;
use PVE::JSONSchema;
use PVE::SectionConfig;

$SIG{__WARN__} = sub { }; # a warning may quote a secret

# These parts of the API load in a third of the time that the whole takes.
my %parts = (access => 'PVE::API2::AccessControl', pools => 'PVE::API2::Pool', storage => 'PVE::API2::Storage::Config');

# The API takes the parameters of all types of these objects. Their plugins know which type has which.
my %plugins = (
    'PVE::API2::Storage::Config' => 'PVE::Storage::Plugin',
    'PVE::API2::Domains' => 'PVE::Auth::Plugin',
    'PVE::API2::ReplicationConfig' => 'PVE::ReplicationConfig',
    'PVE::API2::Cluster::MetricServer' => 'PVE::Status::Plugin',
    'PVE::API2::HA::Rules' => 'PVE::HA::Rules',
    map { ("PVE::API2::Network::SDN::$_" => "PVE::Network::SDN::${_}::Plugin") } qw(Zones Controllers Ipams Dns),
);

# Handlers take these away before a plugin sees the parameters.
my %taken = map { $_ => 1 } qw(type password token keyring encryption-key master-pubkey check-connection);

# The properties of a schema, with those of its alternatives.
sub properties {
    my ($schema) = @_;
    return (%{ $schema->{properties} // {} }, map { properties($_) } map { @{ $schema->{$_} // [] } } qw(allOf oneOf));
}

# The keys of a property string.
sub keys_of {
    my ($property) = @_;
    my $format = ($property->{items} // $property)->{format} // '';
    $format = PVE::JSONSchema::get_format($format) if !ref $format;
    return ref $format eq 'HASH' ? keys %$format : ();
}

sub handler {
    my ($call, $uri) = @_;
    my ($first, $rest) = $call->{path} =~ m{^/([^/]*)(.*)}s;
    my ($root, $path) = $parts{$first} ? ($parts{$first}, $rest) : ('PVE::API2', $call->{path});
    require(($root =~ s{::}{/}gr) . '.pm');
    return $root->find_handler($call->{method}, $path, $uri);
}

# What the schema has against the parameters, by name. The handler's own code is replaced, so nothing is done.
sub schema_faults {
    my ($class, $info, $params) = @_;
    eval { $class->handle({ %$info, code => sub { } }, {%$params}) };
    my $errors = ref $@ && $@->{errors} || {};
    return map { (s/^oneOf\[.*?\]\.|(\.oneOf)?\[\d+\]$//gr => $errors->{$_}) } keys %$errors;
}

# What the object's type has against the parameters, by name.
sub type_faults {
    my ($base, $type, $params, $creates) = @_;
    my $options = eval { $base->private()->{options} } // {};
    my $own = $options->{$type} or return;
    my %faults;
    for my $name (grep { !$taken{$_} } keys %$params) {
        next if !grep { $_->{$name} } values %$options; # a parameter of the call, not of the object
        eval { $base->lookup($type)->check_value($type, $name, $params->{$name}, '', 1); 1 } or $faults{$name} = "$@";
        $faults{$name} = "can't change value of fixed parameter" if !$creates && $own->{$name} && $own->{$name}{fixed};
    }
    for my $name (grep { $own->{$_} } split /[,; ]/, $params->{delete} // '') {
        eval { PVE::SectionConfig::delete_from_config({}, $own, {}, [$name]); 1 } or $faults{$name} = "$@";
    }
    if ($creates) { # a plugin fills in some required options itself
        my %given = map { $_ => $params->{$_} } grep { $own->{$_} } keys %$params;
        eval { $base->lookup($type)->check_config('new', \%given, 1, 1) };
        $faults{$1} = 'property is missing' if $@ =~ /^missing value for required option '(.*)'/ && !$taken{$1};
    }
    return %faults;
}

my $json = JSON->new->utf8;
my $calls = eval { $json->decode(do { local $/; <STDIN> }) } or die "unreadable input\n";
eval { PVE::Cluster::cfs_update() }; # custom CPU models are in /etc/pve
my (@faults, %names);
for my $i (0 .. $#$calls) {
    my ($call, $uri) = ($calls->[$i], {});
    my ($class, $info) = handler($call, $uri);
    if (!$info) {
        push @faults, { call => $i, text => 'no such call' };
        next;
    }
    my %params = %$uri;
    while (my ($name, $values) = each %{ $call->{params} }) {
        $params{$name} = @$values == 1 ? $values->[0] : $values;
    }
    my %found = (
        type_faults($plugins{$class}, $params{type} // $call->{type}, \%params, $call->{method} eq 'POST'),
        schema_faults($class, $info, \%params),
    );
    my %properties = %found ? properties($info->{parameters}) : ();
    for my $name (sort keys %found) {
        my ($text, $among) = ($found{$name}, "$class $info->{name} " . ($properties{$name} ? $name : ''));
        $text = 'invalid value' if grep({ $_ eq $name } @{ $call->{secrets} }) && $text !~ /^(property|value (may|must)) /;
        $names{$among} //= [$properties{$name} ? keys_of($properties{$name}) : keys %properties];
        push @faults, { call => $i, name => "$name", text => "$text", among => $among };
    }
}
print $json->encode({ faults => \@faults, names => \%names });
close STDOUT;
POSIX::_exit(0); # spares the time to free the API
