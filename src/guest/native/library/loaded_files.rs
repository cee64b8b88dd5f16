//! Names the real files that make a program, so that the simulator can tell two builds apart.
//!
//! A notice has no reply, so it brings no news, and changes no run.

use crate::full_disk::read_maps;
use crate::paths::read_real_name;
use crate::state::Process;
use crate::wire::requests;

impl Process {
    /// The loader has opened these files before the library could trap a call.
    pub(crate) fn report_libraries(&mut self) {
        for line in read_maps().split(|byte| *byte == b'\n') {
            let rights = line.split(|byte| *byte == b' ').nth(1);
            let start_of_path = line.iter().position(|byte| *byte == b'/');

            if let (Some([_, _, b'x', _]), Some(start)) = (rights, start_of_path) {
                let path = line[start..].to_vec();
                self.give_notice(requests::Load { path });
            }
        }
    }

    pub(crate) fn report_opened_file(&mut self, descriptor: i32) {
        if let Ok(path) = read_real_name(descriptor) {
            self.give_notice(requests::Load { path });
        }
    }
}
