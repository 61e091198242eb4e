# SPDX-License-Identifier: Apache-2.0
# Lets pt-online-schema-change copy the rows of prepared branches: pt-online-schema-change --plugin THIS-FILE ...
#
# A prepared branch whose session has ended holds no metadata lock, so the tool creates its triggers without waiting for
# it.  The branch's rows would then reach neither the triggers nor the copy.  This plugin waits until each branch has
# ended that is prepared when the triggers exist.  Later branches fire the triggers.
package pt_online_schema_change_plugin;

use strict;
use warnings;

sub new {
    my ($class, %args) = @_;
    return bless {connection => $args{cxn}}, $class;
}

sub prepared {
    my ($self) = @_;
    return map { join ',', @$_ } @{$self->{connection}->dbh()->selectall_arrayref('XA RECOVER')};
}

sub after_create_triggers {
    my ($self) = @_;
    my %earlier = map { $_ => 1 } $self->prepared();
    while (my $count = grep { $earlier{$_} } $self->prepared()) {
        print "Waiting for $count prepared branches; if this lasts, see txctl in-doubt.\n";
        sleep 1;
    }
    return;
}

1;
