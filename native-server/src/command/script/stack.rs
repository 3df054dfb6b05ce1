//! A Lua state, and the stack over which values go in and out. All unsafe code for Lua is here.
//!
//! Lua raises an error with `longjmp`, which would skip the destructors of the Rust values on its way. So no
//! call of its C API may raise one while Rust code runs:
//!
//! - The allocator refuses memory only inside [`Frame::call`], where Lua catches the error. Outside that call
//!   no allocation fails, so each push checks the memory limit first.
//! - Tables are read and written raw, so no metamethod runs, and their keys are checked. No userdata exists, so
//!   the collector runs no finalizer.
//! - A [`Function`] returns its error. [`call_function`] raises that once all Rust values are gone.
//!
//! A [`Value`] borrows its slot of the stack, and a slot that is lent cannot be popped.
#![expect(
    unsafe_code,
    reason = "safe bindings protect each push with a call, which tripled the cost of a command"
)]

use super::commands::Commands;
use mlua_sys as ffi;
use std::alloc::{self, Layout};
use std::borrow::Cow;
use std::cell::Cell;
use std::ffi::{CStr, c_int, c_void};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::ptr::{self, NonNull};

/// Lua's objects need no more than a double or a pointer does.
const ALIGNMENT: usize = 8;
/// What a table takes for each place of its array, and for each other field.
const PLACE_BYTES: usize = 16;
const FIELD_BYTES: usize = 40;

thread_local! {
    static HAS_RUN_OUT: Cell<bool> = const { Cell::new(false) };
}

/// Whether memory was refused since the last [`State::enter`] of this thread. Such a run fails, even if its script
/// has caught the error: what it does next could differ from what it does with enough memory.
pub fn has_run_out() -> bool {
    HAS_RUN_OUT.get()
}

/// Refuses memory, with Lua's own message.
#[cold]
pub fn no_memory() -> Error {
    HAS_RUN_OUT.set(true);
    "not enough memory".into()
}

/// Why a function has failed.
#[derive(Debug)]
pub enum Error {
    Message(Cow<'static, str>),
    /// The error is the value on top of the stack.
    Pushed,
}

impl<T: Into<Cow<'static, str>>> From<T> for Error {
    fn from(message: T) -> Error {
        Error::Message(message.into())
    }
}

pub type Result<T = ()> = std::result::Result<T, Error>;

/// A function for Lua. Its results are the values that it leaves pushed.
pub type Function = fn(&Frame) -> Result;

/// A value of Lua.
#[derive(Clone, Copy)]
pub enum Value<'a> {
    Nil,
    Boolean(bool),
    Number(f64),
    String(&'a [u8]),
    Table(Table<'a>),
    /// `cjson.null`.
    Null,
    /// A function, or another value that only Lua can use.
    Other,
}

/// A table in a slot that is lent.
#[derive(Clone, Copy)]
pub struct Table<'a> {
    frame: &'a Frame,
    slot: c_int,
}

/// What the allocator and the functions of a state share.
struct Shared {
    used_bytes: Cell<usize>,
    bytes_max: Cell<usize>,
    /// Set while Lua runs, and no Rust code is between it and the call that catches its errors.
    may_refuse: Cell<bool>,
    hook: Function,
    /// Set during [`State::enter`], unless it is lent.
    commands: Cell<Option<NonNull<Commands<'static>>>>,
}

/// A Lua state with the libraries `base`, `table`, `string` and `math`.
pub struct State {
    raw: *mut ffi::lua_State,
    shared: NonNull<Shared>,
}

/// The part of the stack that belongs to one function: its arguments, and what it has pushed.
pub struct Frame {
    raw: *mut ffi::lua_State,
    shared: NonNull<Shared>,
    argument_count: c_int,
    /// So many slots are there without asking. Lua refuses to add any to a function with 8,000 arguments.
    granted_count: c_int,
    /// No slot up to this one may be popped.
    floor: Cell<c_int>,
    /// Set during [`Table::for_each`]. A table that grows meanwhile could make Lua raise an error.
    is_walking: Cell<bool>,
}

impl State {
    /// Makes a state that calls `hook` after every so many instructions. What `set_up` leaves pushed becomes
    /// the arguments of [`State::enter`].
    pub fn new(hook: Function, hook_every: u16, set_up: impl FnOnce(&Frame) -> Result) -> Option<State> {
        let (used_bytes, bytes_max, may_refuse) = (Cell::new(0), Cell::new(usize::MAX), Cell::new(false));
        let shared = Shared { used_bytes, bytes_max, may_refuse, hook, commands: Cell::new(None) };
        let shared = NonNull::from(Box::leak(Box::new(shared)));
        // SAFETY: `shared` lives until the state is closed. The allocator refuses nothing yet, so this succeeds.
        let state = State { raw: unsafe { ffi::lua_newstate(allocate, shared.as_ptr().cast()) }, shared };
        let frame = Frame::new(state.raw, shared, false);
        for open in [ffi::luaopen_base, ffi::luaopen_table, ffi::luaopen_string, ffi::luaopen_math] {
            // SAFETY: the stack is empty, so it has room.
            unsafe { ffi::lua_pushcclosure(state.raw, open, 0) };
            frame.call(0, 0).ok()?;
        }
        // Lua makes this message after it has left the protection of a call, so that must need no memory.
        frame.push(Value::String(b"error in error handling")).ok()?;
        // SAFETY: a string is on top. The registry has no metatable, and keeps it for good.
        unsafe { ffi::lua_rawseti_(state.raw, ffi::LUA_REGISTRYINDEX, 1) };
        set_up(&frame).ok()?;
        // SAFETY: the state is open.
        unsafe { ffi::lua_sethook(state.raw, Some(call_hook), ffi::LUA_MASKCOUNT, hook_every.into()) };
        Some(state)
    }

    /// Lends the stack, with a limit on the state's memory. What `work` leaves pushed is dropped.
    pub fn enter<T>(
        &mut self,
        bytes_max: usize,
        commands: &mut Commands<'_>,
        work: impl FnOnce(&Frame) -> T,
    ) -> T {
        let frame = Frame::new(self.raw, self.shared, false);
        // SAFETY: only the lifetime changes. The pointer is used through frames, which end with this call.
        let commands = unsafe {
            std::mem::transmute::<NonNull<Commands<'_>>, NonNull<Commands<'static>>>(commands.into())
        };
        frame.shared().commands.set(Some(commands));
        frame.shared().bytes_max.set(bytes_max);
        HAS_RUN_OUT.set(false);
        let result = work(&frame);
        frame.shared().commands.set(None);
        // SAFETY: nothing borrows these slots any more.
        unsafe { ffi::lua_settop(self.raw, frame.argument_count) };
        result
    }

    /// Returns the bytes that Lua has allocated.
    pub fn used_bytes(&self) -> usize {
        // SAFETY: `shared` lives as long as the state.
        unsafe { self.shared.as_ref() }.used_bytes.get()
    }
}

impl Drop for State {
    fn drop(&mut self) {
        // SAFETY: no frame is left, and the allocator is not called once the state is closed.
        unsafe {
            ffi::lua_close(self.raw);
            drop(Box::from_raw(self.shared.as_ptr()));
        }
    }
}

impl Frame {
    /// Lua grants `LUA_MINSTACK` slots: to a state in all, and to a function that it calls beside the arguments.
    #[inline]
    fn new(raw: *mut ffi::lua_State, shared: NonNull<Shared>, is_called: bool) -> Frame {
        // SAFETY: the state is open.
        let argument_count = unsafe { ffi::lua_gettop(raw) };
        let granted_count = ffi::LUA_MINSTACK + if is_called { argument_count } else { 0 };
        Frame {
            raw,
            shared,
            argument_count,
            granted_count,
            floor: Cell::new(argument_count),
            is_walking: Cell::new(false),
        }
    }

    #[inline]
    fn shared(&self) -> &Shared {
        // SAFETY: a frame ends before its state does.
        unsafe { self.shared.as_ref() }
    }

    #[inline]
    fn top(&self) -> c_int {
        // SAFETY: the state is open.
        unsafe { ffi::lua_gettop(self.raw) }
    }

    /// Returns the top slot, after checking that so many may be popped.
    #[inline]
    fn top_of(&self, count: c_int) -> c_int {
        let top = self.top();
        assert!(top - count >= self.floor.get(), "only slots that were pushed and are not lent are popped");
        top
    }

    /// Checks that a value of so many bytes may be pushed. One slot always stays for an error.
    #[inline]
    fn reserve(&self, bytes: usize) -> Result {
        if self.shared().used_bytes.get().saturating_add(bytes) > self.shared().bytes_max.get() {
            return Err(no_memory());
        }
        // SAFETY: this only grows the stack, and the allocator refuses nothing now.
        match self.top() + 2 <= self.granted_count || unsafe { ffi::lua_checkstack(self.raw, 2) } != 0 {
            true => Ok(()),
            false => Err("too many results".into()),
        }
    }

    /// The caller keeps the slot from being popped while the value is in use.
    #[inline]
    fn value_at(&self, slot: c_int) -> Value<'_> {
        // SAFETY: the slot is in use. Only a string is read as one, so nothing is converted, and its bytes stay
        // where they are while a slot refers to it.
        unsafe {
            match ffi::lua_type(self.raw, slot) {
                ffi::LUA_TNIL => Value::Nil,
                ffi::LUA_TBOOLEAN => Value::Boolean(ffi::lua_toboolean(self.raw, slot) != 0),
                ffi::LUA_TNUMBER => Value::Number(ffi::lua_tonumber(self.raw, slot)),
                ffi::LUA_TSTRING => {
                    let mut length = 0;
                    let start = ffi::lua_tolstring(self.raw, slot, &raw mut length);
                    Value::String(std::slice::from_raw_parts(start.cast(), length))
                }
                ffi::LUA_TTABLE => Value::Table(Table { frame: self, slot }),
                ffi::LUA_TLIGHTUSERDATA => Value::Null,
                _ => Value::Other,
            }
        }
    }

    pub fn argument_count(&self) -> usize {
        self.argument_count as usize
    }

    /// Lends an argument, counted from 0. One that was not given is nil.
    #[inline]
    pub fn argument(&self, index: usize) -> Value<'_> {
        if index < self.argument_count() { self.value_at(index as c_int + 1) } else { Value::Nil }
    }

    /// Pushes an argument of any type.
    pub fn push_argument(&self, index: usize) -> Result {
        assert!(index < self.argument_count(), "only an argument that was given is pushed");
        // SAFETY: the slot is in use, and the stack has room.
        self.reserve(0).map(|()| unsafe { ffi::lua_pushvalue(self.raw, index as c_int + 1) })
    }

    /// Pushes a value. [`Value::Other`] becomes nil.
    #[inline]
    pub fn push(&self, value: Value<'_>) -> Result {
        self.reserve(if let Value::String(text) = value { text.len() } else { 0 })?;
        // SAFETY: the stack has room, and the allocator refuses nothing now.
        unsafe {
            match value {
                Value::Nil | Value::Other => ffi::lua_pushnil(self.raw),
                Value::Boolean(is) => ffi::lua_pushboolean(self.raw, is.into()),
                Value::Number(number) => ffi::lua_pushnumber(self.raw, number),
                // The pointer of an empty slice may dangle, which C does not allow.
                Value::String([]) => ffi::lua_pushlstring_(self.raw, c"".as_ptr(), 0),
                Value::String(text) => ffi::lua_pushlstring_(self.raw, text.as_ptr().cast(), text.len()),
                Value::Null => ffi::lua_pushlightuserdata(self.raw, ptr::null_mut()),
                Value::Table(table) => {
                    assert!(ptr::eq(table.frame, self), "a table stays in its frame");
                    ffi::lua_pushvalue(self.raw, table.slot);
                }
            }
        }
        Ok(())
    }

    /// Puts a value below all that were pushed.
    pub fn push_first(&self, value: Value<'_>) -> Result {
        assert!(self.floor.get() == self.argument_count, "no slot moves while it is lent");
        // SAFETY: the slot is in use, and none from there on is lent.
        self.push(value).map(|()| unsafe { ffi::lua_insert(self.raw, self.argument_count + 1) })
    }

    /// Pushes an empty table with room for so many places and other fields.
    #[inline]
    pub fn push_table(&self, place_count: usize, field_count: u8) -> Result {
        self.reserve(
            place_count.saturating_mul(PLACE_BYTES).saturating_add(usize::from(field_count) * FIELD_BYTES),
        )?;
        let place_count = c_int::try_from(place_count).map_err(|_| no_memory())?;
        // SAFETY: the stack has room, and the allocator refuses nothing now.
        unsafe { ffi::lua_createtable(self.raw, place_count, field_count.into()) };
        Ok(())
    }

    pub fn push_function(&self, function: Function) -> Result {
        self.reserve(0)?;
        // SAFETY: the closure takes the place of its upvalue, which only `call_function` reads.
        unsafe {
            ffi::lua_pushlightuserdata(self.raw, function as *mut c_void);
            ffi::lua_pushcclosure(self.raw, call_function, 1);
        }
        Ok(())
    }

    /// Compiles a text of this program, and pushes its function.
    pub fn push_chunk(&self, text: &'static str, name: &CStr) -> Result {
        assert!(!text.starts_with('\x1b'), "bytecode is not checked, so it is not loaded");
        self.reserve(0)?;
        // SAFETY: the stack has room, and the compiler catches its own errors.
        match unsafe { ffi::luaL_loadbuffer(self.raw, text.as_ptr().cast(), text.len(), name.as_ptr()) } {
            0 => Ok(()),
            _ => Err(Error::Pushed),
        }
    }

    /// Checks that so many values may be popped and stored in the table below them.
    #[inline]
    fn table_below(&self, count: c_int) -> c_int {
        let slot = self.top_of(count + 1) - count;
        // SAFETY: the slot is in use.
        assert!(unsafe { ffi::lua_type(self.raw, slot) } == ffi::LUA_TTABLE, "a value is stored in a table");
        assert!(!self.is_walking.get(), "no table changes while one is walked");
        slot
    }

    /// Pops a value into a place of the table below it.
    #[inline]
    pub fn set_place(&self, place: usize) -> Result {
        let (slot, place) = (self.table_below(1), c_int::try_from(place).map_err(|_| no_memory())?);
        // SAFETY: the limit on memory keeps a table far below the size at which Lua refuses to grow it.
        unsafe { ffi::lua_rawseti_(self.raw, slot, place) };
        Ok(())
    }

    /// Pops a key and its value into the table below them.
    #[inline]
    pub fn set_field(&self) -> Result {
        let slot = self.table_below(2);
        match self.value_at(slot + 1) {
            Value::Nil => return Err("table index is nil".into()),
            Value::Number(number) if number.is_nan() => return Err("table index is NaN".into()),
            // SAFETY: as in `set_place`, and any other key is allowed.
            _ => unsafe { ffi::lua_rawset(self.raw, slot) },
        }
        Ok(())
    }

    /// Lends the value on top, and takes it off the stack.
    #[inline]
    pub fn pop<T>(&self, read: impl FnOnce(Value<'_>) -> T) -> T {
        let slot = self.top_of(1);
        let floor = self.floor.replace(slot);
        let result = read(self.value_at(slot));
        self.floor.set(floor);
        // SAFETY: the slot is in use, and neither it nor one above it is lent any more.
        unsafe { ffi::lua_remove(self.raw, slot) };
        result
    }

    /// Returns a number, or what Lua reads in a string.
    #[inline]
    pub fn to_number(&self, value: Value<'_>) -> Result<Option<f64>> {
        if let Value::Number(number) = value {
            return Ok(Some(number));
        }
        self.push(value)?;
        // SAFETY: a value is on top, and neither call changes it.
        let number =
            unsafe { (ffi::lua_isnumber(self.raw, -1) != 0).then(|| ffi::lua_tonumber(self.raw, -1)) };
        Ok(self.pop(|_| number))
    }

    /// Pops a function and its arguments, calls it, and pushes so many results, at most one more than it has
    /// popped arguments.
    pub fn call(&self, argument_count: u8, result_count: u8) -> Result {
        self.top_of(c_int::from(argument_count) + 1);
        assert!(result_count <= argument_count.saturating_add(1), "the results fit where the call was");
        assert!(!self.is_walking.get(), "no table changes while one is walked");
        self.shared().may_refuse.set(true);
        // SAFETY: those slots are in use and not lent. The call catches every error.
        let status = unsafe { ffi::lua_pcall(self.raw, argument_count.into(), result_count.into(), 0) };
        self.shared().may_refuse.set(false);
        if status == 0 { Ok(()) } else { Err(Error::Pushed) }
    }

    /// Counts memory of Rust toward the limit while `work` runs.
    pub fn holding<T>(&self, bytes: usize, work: impl FnOnce() -> T) -> T {
        let used_bytes = &self.shared().used_bytes;
        used_bytes.set(used_bytes.get() + bytes);
        let result = work();
        used_bytes.set(used_bytes.get() - bytes);
        result
    }

    /// Lends the commands of this run.
    #[inline]
    pub fn with_commands<T>(&self, work: impl FnOnce(&mut Commands<'_>) -> T) -> Result<T> {
        let mut commands = self.shared().commands.take().ok_or("no command can run here")?;
        // SAFETY: `State::enter` still borrows the commands, and the cell stays empty while this reference lives.
        let result = work(unsafe { commands.as_mut() });
        self.shared().commands.set(Some(commands));
        Ok(result)
    }
}

impl Table<'_> {
    /// Lends the value of a key.
    #[inline]
    pub fn get<T>(self, key: Value<'_>, read: impl FnOnce(Value<'_>) -> Result<T>) -> Result<T> {
        self.frame.push(key)?;
        // SAFETY: the slot has a table, and the value takes the place of the key.
        unsafe { ffi::lua_rawget_(self.frame.raw, self.slot) };
        self.frame.pop(read)
    }

    /// Lends each key with its value, until `visit` returns `false`.
    pub fn for_each(self, mut visit: impl FnMut(Value<'_>, Value<'_>) -> Result<bool>) -> Result {
        let Table { frame, slot } = self;
        frame.push(Value::Nil)?;
        let key_slot = frame.top();
        let (floor, was_walking) = (frame.floor.replace(key_slot + 1), frame.is_walking.replace(true));
        let mut result = frame.reserve(0).map(|()| true);
        // SAFETY: the key on top is nil or the last one of this table, which has not changed, and the stack has
        // room for its value. Nothing above the key is lent when it is dropped.
        unsafe {
            while matches!(result, Ok(true)) && ffi::lua_next(frame.raw, slot) != 0 {
                result = visit(frame.value_at(key_slot), frame.value_at(key_slot + 1));
                ffi::lua_settop(frame.raw, key_slot);
            }
            ffi::lua_settop(frame.raw, key_slot - 1);
        }
        frame.floor.set(floor);
        frame.is_walking.set(was_walking);
        result.map(drop)
    }
}

/// Runs a function for Lua, and returns its number of results. With `None` its error is on top of the stack.
///
/// # Safety
///
/// Lua has called a C function or a hook of a [`State`], with this `raw`.
#[inline]
unsafe fn run(raw: *mut ffi::lua_State, function_of: impl FnOnce(&Shared) -> Function) -> Option<c_int> {
    let mut shared = ptr::null_mut();
    // SAFETY: `State::new` has given the allocator this pointer.
    let shared = unsafe {
        ffi::lua_getallocf(raw, &raw mut shared);
        NonNull::new_unchecked(shared.cast())
    };
    let frame = Frame::new(raw, shared, true);
    frame.shared().may_refuse.set(false);
    let function = AssertUnwindSafe(|| match function_of(frame.shared())(&frame) {
        Ok(()) => Some(frame.top() - frame.argument_count),
        Err(Error::Pushed) => {
            frame.top_of(1);
            None
        }
        Err(Error::Message(text)) => {
            // SAFETY: a slot was kept for it, and the allocator refuses nothing now.
            unsafe { ffi::lua_pushlstring_(raw, text.as_ptr().cast(), text.len()) };
            None
        }
    });
    // A panic cannot unwind through Lua.
    let result_count = catch_unwind(function).unwrap_or_else(|_| std::process::abort());
    frame.shared().may_refuse.set(true);
    result_count
}

unsafe extern "C-unwind" fn call_function(raw: *mut ffi::lua_State) -> c_int {
    // SAFETY: `Frame::push_function` has stored a `Function` in this upvalue. When the error is raised, this is the
    // only Rust frame that it leaves, and nothing in it has a destructor.
    unsafe {
        let function =
            std::mem::transmute::<*mut c_void, Function>(ffi::lua_touserdata(raw, ffi::lua_upvalueindex(1)));
        let Some(result_count) = run(raw, |_| function) else { ffi::lua_error(raw) };
        result_count
    }
}

unsafe extern "C-unwind" fn call_hook(raw: *mut ffi::lua_State, _: *mut ffi::lua_Debug) {
    // SAFETY: as in `call_function`.
    unsafe {
        if run(raw, |shared| shared.hook).is_none() {
            ffi::lua_error(raw);
        }
    }
}

unsafe extern "C" fn allocate(
    shared: *mut c_void,
    block: *mut c_void,
    old_bytes: usize,
    bytes: usize,
) -> *mut c_void {
    // SAFETY: `State::new` has given Lua this pointer.
    let Shared { used_bytes, bytes_max, may_refuse, .. } = unsafe { &*shared.cast::<Shared>() };
    let used = (used_bytes.get() - old_bytes).saturating_add(bytes);
    // Lua relies on a block that shrinks.
    if bytes > old_bytes && used > bytes_max.get() && may_refuse.get() {
        HAS_RUN_OUT.set(true);
        return ptr::null_mut();
    }
    used_bytes.set(used);
    let layout_of =
        |bytes| Layout::from_size_align(bytes, ALIGNMENT).unwrap_or_else(|_| std::process::abort());
    // SAFETY: Lua passes a block of this allocator with its size, or null with 0.
    let new = unsafe {
        match (old_bytes, bytes) {
            (0, 0) => return ptr::null_mut(),
            (_, 0) => {
                alloc::dealloc(block.cast(), layout_of(old_bytes));
                return ptr::null_mut();
            }
            (0, _) => alloc::alloc(layout_of(bytes)),
            _ => alloc::realloc(block.cast(), layout_of(old_bytes), layout_of(bytes).size()),
        }
    };
    if new.is_null() {
        alloc::handle_alloc_error(layout_of(bytes));
    }
    new.cast()
}
