//! Each bad state is on the list with its way out, and a healthy node's list is empty.

use super::*;
use crate::base::{KeyspaceId, Micros};
use crate::ring::{DiskSpace, DiskUse, fixture};
use alloc::{sync::Arc, vec};
use core::assert_matches;

const NOW: Now = Now { mono: Micros(0), wall: Micros(1_000_000_000_000) };

fn cluster(members: u16) -> View {
    fixture::view(members, 3)
}

fn list(view: &View) -> Vec<Problem> {
    problems(NOW, Some(view), &Facts { name: "n0".into(), ..Facts::default() })
}

fn codes(view: &View) -> Vec<Code> {
    list(view).iter().map(|problem| problem.code).collect()
}

#[test]
fn a_healthy_node_has_no_problems() {
    assert_eq!(list(&cluster(3)), []);
}

#[test]
fn one_dead_member_of_three_names_node_remove() {
    let mut view = cluster(3);
    view.liveness = vec![(MemberId(2), Liveness::Down)];
    assert_eq!(codes(&view), [Code::MemberDown]);
    let later = problems(NOW, Some(&view), &Facts { uncollected_seconds: 601, ..Facts::default() });
    assert_eq!(later.iter().map(|it| it.code).collect::<Vec<_>>(), [Code::MemberDown, Code::RemovalHeldUp]);
    assert!(later[1].message.ends_with("until n2 is back or removed"));
    assert!(later.iter().all(|problem| problem.next_step.contains("`kvorum node remove n2`")));
}

#[test]
fn older_members_are_named_and_nobody_is_told_to_remove_them() {
    let mut view = cluster(3);
    view.liveness = vec![(MemberId(1), Liveness::Down), (MemberId(2), Liveness::Down)];
    let facts = Facts { older: vec![MemberId(1), MemberId(2)], ..Facts::default() };
    let [problem] = &problems(NOW, Some(&view), &facts)[..] else { panic!("not one problem") };
    assert_eq!((problem.code, problem.severity), (Code::OlderMember, Severity::Critical));
    assert!(problem.message.contains("n1, n2") && problem.next_step.contains("finish the upgrade"));
}

#[test]
fn a_member_that_the_gate_has_left_behind_is_named_and_hides_no_other_problem() {
    let mut view = cluster(3);
    view.liveness = vec![(MemberId(1), Liveness::Down), (MemberId(2), Liveness::Down)];
    let facts = Facts { left_behind: vec![MemberId(2)], ..Facts::default() };
    let (older, others): (Vec<_>, Vec<_>) =
        problems(NOW, Some(&view), &facts).into_iter().partition(|it| it.code == Code::OlderMember);
    assert!(older[0].message.contains("runs on n2:"));
    assert_eq!(others.iter().map(|problem| problem.code).collect::<Vec<_>>(), codes(&view));
}

#[test]
fn a_keyspace_that_needs_all_owners_has_no_quorum_without_one_unless_another_stands_in() {
    for (members, is_refused) in [(3, true), (4, false)] {
        let mut view = cluster(members);
        Arc::make_mut(&mut view.topology).keyspaces[0].w = 3;
        view.liveness = vec![(MemberId(2), Liveness::Down)];
        assert_eq!(codes(&view).contains(&Code::NoQuorum), is_refused);
        assert_eq!(list(&view)[0].next_step.contains("`kvorum keyspace alter 0`"), is_refused);
    }
}

#[test]
fn the_last_node_of_three_has_no_quorum_although_nobody_is_down() {
    let mut view = cluster(3);
    view.liveness = vec![(MemberId(1), Liveness::Suspect), (MemberId(2), Liveness::Suspect)];
    let [problem] = &list(&view)[..] else { panic!("{:?}", list(&view)) };
    assert_eq!((problem.code, problem.severity), (Code::NoQuorum, Severity::Critical));
    assert!(problem.message.contains("n1, n2") && problem.next_step.contains("kvorum recover"));
    view.emptied = vec![MemberId(1), MemberId(2)];
    assert_eq!(codes(&view), [Code::MajorityLost]);
}

#[test]
fn old_copies_need_the_operator_only_if_too_few_others_are_left() {
    let mut view = cluster(3);
    view.put_back = vec![MemberId(2)];
    assert_eq!(codes(&view), [Code::FolderPutBack]);
    view.folder = Folder::PutBack;
    assert_eq!(codes(&view), [Code::LossNotAccepted, Code::FolderPutBack]);
    let mut view = cluster(5);
    Arc::make_mut(&mut view.topology).at_risk = vec![PartitionId(3)];
    assert!(list(&view)[0].next_step.contains("`kvorum node accept-loss`"));
}

#[test]
fn an_old_copy_and_a_lost_disk_of_three_name_recover() {
    let mut view = cluster(3);
    (view.put_back, view.liveness) = (vec![MemberId(1)], vec![(MemberId(2), Liveness::Suspect)]);
    assert_eq!(codes(&view), [Code::NoQuorum, Code::FolderPutBack]);
    view.emptied = vec![MemberId(2)];
    assert_eq!(codes(&view), [Code::MajorityLost, Code::FolderPutBack]);
    assert!(list(&view)[0].next_step.contains("`kvorum recover"));
}

#[test]
fn a_clock_that_holds_up_removal_is_named() {
    let (mut view, own) = (cluster(3), wall_offset_ms(NOW));
    view.clocks = vec![(MemberId(1), own), (MemberId(2), own - 7_200_000)];
    assert_eq!(codes(&view), [Code::Clock, Code::RemovalHeldUp]);
    assert!(list(&view)[1].message.contains("the clock of n2 is behind"));
    view.clocks[0].1 -= 7_200_000;
    assert_eq!(codes(&view), [Code::Clock]);
    assert!(list(&view)[0].message.starts_with("the clock of n0 is 2 h ahead of the other"));
    let facts = Facts { stamps_ahead_seconds: 31_536_000, ..Facts::default() };
    assert!(problems(NOW, Some(&cluster(3)), &facts)[0].message.contains("365 days ahead"));
}

#[test]
fn two_owners_whose_clocks_disagree_are_critical() {
    let severity = |members, ahead_ms: i64| {
        let clocks = vec![(MemberId(1), wall_offset_ms(NOW) + ahead_ms)];
        list(&View { clocks, ..fixture::view(members, members as u8) })[0].severity
    };
    assert_eq!([severity(2, 15_000), severity(2, -15_000)], [Severity::Critical; 2]);
    assert_eq!([severity(2, 5_000), severity(3, 15_000)], [Severity::Warning; 2]);
}

#[test]
fn a_full_disk_names_confirm_clock_only_where_that_frees_space() {
    let remedies = |unconfirmed_seconds| {
        let facts = Facts { disk: Disk::Full { free_bytes: 0 }, unconfirmed_seconds, ..Facts::default() };
        let list = problems(NOW, Some(&fixture::view(1, 1)), &facts);
        list.into_iter().map(|problem| problem.remedy).collect::<Vec<_>>()
    };
    assert_eq!(remedies(1), [Remedy::MakeRoom]);
    assert_eq!(remedies(3_600), [Remedy::ConfirmClockOrMakeRoom, Remedy::CheckLoneClock]);
}

#[test]
fn the_disk_and_the_certificate_are_problems_before_they_fail() {
    let found = |disk, certificate_left_seconds| {
        let facts = Facts { disk, certificate_left_seconds, ..Facts::default() };
        let list = problems(NOW, Some(&cluster(3)), &facts);
        list.iter().map(|problem| (problem.code, problem.severity)).collect::<Vec<_>>()
    };
    assert_eq!(found(Disk::Fine, Some(90 * 86_400)), []);
    assert_eq!(
        found(Disk::Low { free_bytes: 1 << 30 }, Some(-1)),
        [(Code::Certificate, Severity::Critical), (Code::DiskLow, Severity::Warning)]
    );
    assert_eq!(
        found(Disk::Full { free_bytes: 0 }, Some(86_400)),
        [(Code::DiskFull, Severity::Critical), (Code::Certificate, Severity::Warning)]
    );
}

#[test]
fn a_given_mode_is_a_problem_only_if_the_cluster_has_another() {
    let mut redis = cluster(3);
    Arc::make_mut(&mut redis.topology).settings.standalone = true;
    let codes = |view: Option<&View>, given_mode| {
        let list = problems(NOW, view, &Facts { given_mode, ..Facts::default() });
        list.iter().map(|problem| problem.code).collect::<Vec<_>>()
    };
    for (view, mode) in [(&cluster(3), "available"), (&redis, "redis")] {
        assert_eq!([codes(Some(view), None), codes(Some(view), Some(mode))], [[], []]);
        assert_eq!(codes(Some(view), Some("strong")), [Code::ModeIgnored]);
    }
    assert_eq!(codes(None, Some("redis")), [Code::NoMember]);
}

#[test]
fn only_a_sharding_that_has_stopped_is_a_problem() {
    use crate::ring::{Sharding, Stage, StopReason};
    let found = |stage| {
        let mut view = cluster(3);
        Arc::make_mut(&mut view.topology).sharding = Some(Sharding { keyspace: KeyspaceId(4), stage });
        with_facts(&view, Facts::default())
    };
    assert_eq!(found(Stage::Rehearsing), []);
    let [(Code::ShardingStopped, text)] = &found(Stage::Stopped(StopReason::NoRoom))[..] else {
        panic!("not that problem")
    };
    for said in ["no room", "`kvorum keyspace shard 4` again", "`kvorum keyspace shard 4 --cancel`"] {
        assert!(text.contains(said), "{text}");
    }
}

fn with_facts(view: &View, facts: Facts) -> Vec<(Code, String)> {
    let list = problems(NOW, Some(view), &Facts { name: "n0".into(), ..facts });
    list.into_iter().map(|it| (it.code, format!("{}; {}", it.message, it.next_step))).collect()
}

#[test]
fn a_zone_that_is_not_decided_yet_counts_as_crowded() {
    let mut view = cluster(4);
    Arc::make_mut(&mut view.topology).members[1].zone = "east".into();
    assert_eq!(codes(&view), []);
    let found = with_facts(&view, Facts { pending_zone: Some("east".into()), ..Facts::default() });
    assert_matches!(&found[..], [(Code::ZoneCrowded, text)] if text.contains("loss of zone east"),
        "{found:?}"
    );
}

#[test]
fn copies_that_share_a_zone_are_no_problem_where_there_is_no_other() {
    let mut view = cluster(3);
    Arc::make_mut(&mut view.topology).members[1..].iter_mut().for_each(|it| it.zone = "east".into());
    assert_eq!(codes(&view), []);
}

/// Each of four members holds 48 partitions of 1 MiB, and would get 16 more.
#[test]
fn the_loss_of_a_member_is_warned_of_only_if_a_known_disk_could_not_take_its_share() {
    let found = |members, free_mib: u64| {
        let space = DiskSpace { total_bytes: 1 << 30, free_bytes: free_mib << 20, floor_bytes: 6 << 20 };
        let mut disks = Disks::default();
        disks.members.insert(MemberId(1), DiskUse { space, usual_bytes: 1 << 20, ..DiskUse::default() });
        with_facts(&cluster(members), Facts { disks: Arc::new(disks), ..Facts::default() })
    };
    assert_eq!((found(4, 23), found(3, 8)), (vec![], vec![]));
    let short = found(4, 20);
    assert_matches!(&short[..], [(Code::NoSpareRoom, text)] if text.contains("n1 would lack about 3 MiB"),
        "{short:?}"
    );
}

#[test]
fn partitions_are_outgrown_by_members_or_by_bytes_unless_all_databases_are_single() {
    let found = |view: &View, gib: u64| {
        let space = DiskSpace { total_bytes: 1 << 50, free_bytes: 1 << 49, floor_bytes: 0 };
        let mut disks = Disks::default();
        disks.members.insert(MemberId(1), DiskUse { space, usual_bytes: gib << 30, ..DiskUse::default() });
        with_facts(view, Facts { disks: Arc::new(disks), ..Facts::default() })
    };
    assert_eq!(found(&cluster(20), 49), []);
    for (members, gib, said) in
        [(21, 1, "at most 20 members, and the cluster has 21"), (3, 50, "50 GiB each")]
    {
        let mut view = cluster(members);
        let [(Code::PartitionsOutgrown, text)] = &found(&view, gib)[..] else { panic!("not that problem") };
        assert!(text.contains(said) && text.contains("restore --into-cluster"), "{text}");
        Arc::make_mut(&mut view.topology).single = !0;
        assert_eq!(found(&view, gib), []);
    }
}

#[test]
fn a_node_counts_as_full_if_its_own_share_does_not_fit() {
    let found = |is_another_leaving| {
        let (mut view, mut disks) = (cluster(4), Disks::default());
        Arc::make_mut(&mut view.topology).members[1].leaving = is_another_leaving;
        disks.members.insert(view.me, DiskUse { missing_bytes: Some(3 << 20), ..DiskUse::default() });
        let mut list = with_facts(&view, Facts { disks: Arc::new(disks), ..Facts::default() });
        list.retain(|(code, _)| *code == Code::DiskFull);
        list
    };
    assert_eq!(found(true), []);
    let full = found(false);
    assert_matches!(&full[..], [(_, text)] if text.contains("about 3 MiB") && text.contains("node drain n0"),
        "{full:?}"
    );
}

#[test]
fn a_key_that_cannot_be_sent_is_listed_without_its_name() {
    let cell = LargeCell { keyspace: KeyspaceId(2), key: "secret".into(), bytes: 130 << 20 };
    let found = with_facts(&cluster(3), Facts { unsendable: Some(cell), ..Facts::default() });
    let [(Code::KeyTooLarge, text)] = &found[..] else { panic!("{found:?}") };
    assert!(
        text.contains("database 2 has 130 MiB") && text.contains("log of n0") && !text.contains("secret")
    );
}

#[test]
fn a_damaged_node_says_what_its_refill_waits_for() {
    use crate::ring::RefillWait::{Damaged, Scrubbing, Silent};
    let expect = |change: &dyn Fn(&mut View), reason: &str, step: &str| {
        let mut view = cluster(3);
        view.refill.is_damaged = true;
        change(&mut view);
        let Problem { code, message, next_step, .. } = list(&view).remove(0);
        assert_eq!(code, Code::DiskFailed);
        assert!(message.contains(reason) && next_step.contains(step), "{message}; {next_step}");
    };
    let other = MemberId(2);
    for (wait, reason, step) in [
        (Damaged(other), "because the disk of n2 has returned", "replace the disk of n0"),
        (Silent(other), "n2 has not answered", "--peer of n2"),
        (Scrubbing(other), "n2 is still checking", "keep all other members running"),
    ] {
        expect(&|view| view.refill.wait = Some(wait), reason, step);
    }
    expect(&|view| view.liveness = vec![(other, Liveness::Down)], "when n2 is up", "start it");
    expect(&|view| Arc::make_mut(&mut view.topology).members[2].refilling = true, "n2", "does not advance");
    expect(
        &|view| Arc::make_mut(&mut view.topology).merging = vec![PartitionId(0)],
        "merged",
        "does not advance",
    );
    expect(
        &|view| Arc::make_mut(&mut view.topology).members[0].refilling = true,
        "keeps its data while it catches up",
        "replace the disk of n0",
    );
    expect(&|view| view.refill.was_refilled = true, "not refilled again", "replace the disk of n0");
}
