//! Pins the texts of fault events, which stored histories contain.

use super::FaultEvent;

/// Each line has a variant and its text.
const TEXTS: &str = include_str!("texts.txt");

#[test]
fn every_text_is_parsed_to_its_variant_and_written_back() {
    for line in TEXTS.lines() {
        let (variant, text) = line.split_once(' ').unwrap();
        let fault = FaultEvent::parse(text);
        assert_eq!(format!("{fault:?}").split([' ', '(']).next(), Some(variant));
        assert_eq!(fault.to_string(), text);
    }
}

#[test]
fn earlier_wordings_are_understood() {
    let (member, bytes, operations, cause) = (2, 7, 3, "no peer");
    let check = |text, fault| assert_eq!(FaultEvent::parse(text), fault);
    check(
        "7 bytes on the disk of n2 rot",
        FaultEvent::DiskRot { bytes, member },
    );
    check(
        "n2 has an empty disk in the place of its own",
        FaultEvent::DiskWiped { member },
    );
    check(
        "n2 has power for 3 more operations of its disk",
        FaultEvent::PowerCutScheduled { member, operations },
    );
    check(
        "n2 stays away: no peer",
        FaultEvent::DidNotStart { member, cause },
    );
}
