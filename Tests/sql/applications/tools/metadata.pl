# Prints the results of DBD::Pg's metadata calls for the schema of objects.sql. The environment has libpq's variables.
use strict;
use warnings;
use DBI;

my $database = DBI->connect('dbi:Pg:', undef, undef, {RaiseError => 1});

sub show {
    my ($call, @arguments) = @_;
    my @lines;
    my $result = $database->$call(@arguments);
    while (my $row = $result->fetchrow_hashref) {
        delete @$row{qw(PAGES CARDINALITY)};
        push @lines, join '|', $call, map { ref $_ ? "@$_" : $_ // 'NULL' } @$row{sort keys %$row};
    }
    die "$call returned no rows" unless @lines;
    print "$_\n" for sort @lines;
}

show('table_info', undef, 'public', '%', undef);
show('column_info', undef, 'public', $_, '%') for qw(owner pet);
show('primary_key_info', undef, 'public', 'pet');
show('foreign_key_info', undef, 'public', 'owner', undef, 'public', 'pet');
show('statistics_info', undef, 'public', 'pet', 0, 0);
$database->begin_work;
$database->do('insert into owner (name) values (?)', undef, 'Perl');
print $database->last_insert_id(undef, 'public', 'owner', undef), "\n";
$database->rollback;
